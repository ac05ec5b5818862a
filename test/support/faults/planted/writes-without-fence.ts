// A bug for the checker to find: each owner has a producer id of its own, and ends nobody's, so Kafka takes batches of
// all of them.
import '../steered-competing-owners.ts';
import { ignoreGaps, takeOverWithoutMarker } from './parts.ts';

takeOverWithoutMarker((id) => `${id}:${process.pid}`);
ignoreGaps();
