import { describeConsumers } from '../support/judges/other-consumers.ts';

describeConsumers('three nodes with SHARD', (node) => ({ SHARD: `${node}/3`, PARTITIONER: 'murmur2' }));
