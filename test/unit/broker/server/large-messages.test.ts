import { expect } from 'chai';
import { decodeInTurns, encodedInTurns } from '../../../../src/broker/server/large-messages.ts';
import { writeResponse } from '../../../../src/kafka/protocol/frames.ts';
import { WireError, WireWriter } from '../../../../src/kafka/protocol/wire.ts';
import { sampleKinds, sampleValue } from '../../../support/protocol/sample-values.ts';
import { servedApis, shapesOf, versionsOf } from '../../../support/protocol/served.ts';

describe('a message that is read or written in turns', () => {
  it('has the same value and bytes as in one turn, in every version, and is refused if it is cut short', async () => {
    for (const { request, response } of servedApis) {
      for (const [version, kind] of versionsOf(request).flatMap((each) =>
        sampleKinds.map((kind) => [each, kind] as const),
      )) {
        const name = `${request.name} ${version} ${kind}`;
        const writer = new WireWriter();
        request.encode(writer, sampleValue(shapesOf(request, version), kind) as never, version);
        const body = writer.finish();
        expect(await decodeInTurns(request, body, version), name).to.deep.equal(request.decode(body, version));
        if (body.length > 0) {
          const half = body.subarray(0, body.length >> 1);
          expect(await decodeInTurns(request, half, version).catch((error) => error), name).to.be.instanceOf(WireError);
        }
        const value = sampleValue(shapesOf(response, version), kind);
        const [inTurns, atOnce] = [await encodedInTurns(response, value, version), response].map((message) =>
          Buffer.concat(writeResponse(message, value, { version, correlationId: 1 })).toString('hex'),
        );
        expect(inTurns, name).to.equal(atOnce);
      }
    }
  });
});
