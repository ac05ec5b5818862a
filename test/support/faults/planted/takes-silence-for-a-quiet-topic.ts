// A bug for the checker to find: a copy has no age while the node knows of no record that it lacks.
import { Age } from '../../../../src/kafka/follow/age.ts';

Age.prototype.ms = () => 0;
