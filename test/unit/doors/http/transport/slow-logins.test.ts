import { expect } from 'chai';
import { Access } from '../../../../../src/node/access.ts';
import { WorkingMemory } from '../../../../../src/runtime/working-memory.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import { slowReader } from '../../../../support/rigs/full-account.ts';
import { type ConnectedNode, transports, useTransport } from '../../../../support/rigs/http-transports.ts';
import { idle, until } from '../../../../support/until.ts';

function headOf(user: string): string {
  const fields = `Host: x\r\nAuthorization: ${basic(user).Authorization}\r\nContent-Length: 2\r\n`;
  return `PUT /rpc?key=k HTTP/1.1\r\n${fields}\r\n`;
}

for (const hasShortWay of [true, false]) {
  describe(`a request whose token is being checked, on the ${hasShortWay ? 'short' : 'long'} way`, () => {
    const start = useTransport(transports[0]!);
    const { verify } = Access.prototype;
    let file: AccessFile;
    let workingMemory: WorkingMemory;
    let rig: ConnectedNode;
    let finishCheck: (() => void) | undefined;

    beforeEach(async () => {
      file = new AccessFile({ ana: ['read', 'write'] });
      workingMemory = new WorkingMemory(1_000_000);
      rig = await start({ hasShortWay, workingMemory, accessFile: file.path });
      finishCheck = undefined;
      Access.prototype.verify = () => {
        Access.prototype.verify = verify;
        return new Promise((resolve) => {
          finishCheck = resolve;
        });
      };
    });
    afterEach(() => {
      Access.prototype.verify = verify;
      file.remove();
    });

    async function duringCheck<T>(act: () => T): Promise<T> {
      await until(() => finishCheck !== undefined);
      const result = act();
      await idle();
      finishCheck!();
      await idle();
      return result;
    }

    it('is neither written nor counted if its client leaves', async () => {
      rig.socket.send(`${headOf('ana')}ab`);
      await duringCheck(() => rig.tcp.resetAndDestroy());
      expect(rig.node.log.keys).to.deep.equal([]);
      expect((await rig.node.metrics.text()).match(/^bitacora_http_requests_total.*PUT.*/m)).to.equal(null);
    });

    it('gets the error of its login before that of its cut body', async () => {
      rig.socket.send(`${headOf('unknown')}a`);
      rig.socket.end();
      await duringCheck(() => {});
      expect((await rig.socket.answer()).status).to.equal(401);
      await rig.socket.closed();
    });

    it('waits if its user fills working memory meanwhile', async () => {
      rig.socket.send(`${headOf('ana')}ab`);
      const holding = await duringCheck(() => slowReader(workingMemory, 2, 'ana'));
      const keysWhileFull = rig.node.log.keys;
      holding.release();
      expect([keysWhileFull, (await rig.socket.answer()).status]).to.deep.equal([[], 200]);
    });
  });
}
