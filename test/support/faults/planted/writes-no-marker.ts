// A bug for the checker to find: Kafka takes batches of the old owner until the first one of the new owner, which does
// not notice them.
import '../steered-competing-owners.ts';
import { ignoreGaps, takeOverWithoutMarker } from './parts.ts';

takeOverWithoutMarker((id) => id);
ignoreGaps();
