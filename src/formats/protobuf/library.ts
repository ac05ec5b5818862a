import type Protobuf from 'protobufjs';
import type Descriptor from 'protobufjs/ext/descriptor.js';
import type Protojson from 'protobufjs/ext/protojson.js';
import { packageOnDemand } from '../../runtime/on-demand.ts';

export type { Protobuf };

export const protobuf = packageOnDemand<typeof Protobuf>('protobufjs');
export const descriptor = packageOnDemand<typeof Descriptor>('protobufjs/ext/descriptor.js');
export const protojson = packageOnDemand<typeof Protojson>('protobufjs/ext/protojson.js');
