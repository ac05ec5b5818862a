// A bug for the checker to find: an answer from a divided table has the age of the node that was asked, and not that of
// the node that keeps the key.
import { AnswerAge } from '../../../../src/table/read/answer-age.ts';

AnswerAge.prototype.note = () => {};
