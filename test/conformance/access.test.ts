import { expect } from 'chai';
import { type Ended, requireKcat, run } from '../support/conformance/program.ts';
import { EmbeddedBroker } from '../support/kafka/embedded-broker.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';

describe('kcat on an embedded broker with an access file', () => {
  let broker: EmbeddedBroker | undefined;
  let file: AccessFile | undefined;

  before(async function () {
    await orSkip(this, requireKcat());
    file = new AccessFile({
      admin: ['admin'],
      shop: ['write:orders'],
      report: ['read:orders'],
      other: ['read:prices'],
    });
    broker = await EmbeddedBroker.launch({ flags: ['--access-file', file.path, '--auto-create-topics', 'true'] });
    await kcat('admin', ['-P', '-t', 'orders'], 'first\n');
  });
  after(async () => {
    await broker?.stop();
    file?.remove();
  });

  const kcat = (name: string, args: readonly string[], stdin = ''): Promise<Ended> => {
    const login = ['security.protocol=SASL_PLAINTEXT', 'sasl.mechanism=PLAIN', `sasl.username=${name}`];
    const settings = [...login, `sasl.password=${tokenOf(name)}`].flatMap((setting) => ['-X', setting]);
    return run('kcat', ['-b', broker!.brokerList, ...settings, ...args], { stdin });
  };
  const consume = ['-C', '-t', 'orders', '-o', 'beginning', '-e', '-q'];
  const asGroup = ['-X', 'auto.offset.reset=earliest', '-e', '-q', '-G', 'reports', 'orders'];

  it('lets the writer write and the reader read, also in a group', async () => {
    expect(await kcat('shop', ['-P', '-t', 'orders'], 'second\n')).to.include({ exitCode: 0 });
    expect(await kcat('report', consume)).to.include({ exitCode: 0, stdout: 'first\nsecond\n' });
    expect((await kcat('report', asGroup)).stdout).to.equal('first\nsecond\n');
  });

  it('lets a writer use transactions', async () => {
    const { stderr } = await kcat('shop', ['-P', '-t', 'orders', '-X', 'transactional.id=shop-1'], 'third\n');
    expect(stderr).to.include('Transaction successfully committed');
  });

  it('refuses the others', async () => {
    expect((await kcat('report', ['-P', '-t', 'orders'], 'x\n')).stderr).to.include('Topic authorization failed');
    for (const name of ['shop', 'other']) {
      const { exitCode, stdout, stderr } = await kcat(name, consume);
      expect([exitCode, stdout], name).to.deep.equal([1, '']);
      expect(stderr, name).to.include('authorization failed');
    }
    expect((await kcat('other', asGroup)).stderr).to.include('"other" may not read all topics of group "reports"');
    const stranger = await run('kcat', ['-b', broker!.brokerList, '-L', '-m', '1']);
    expect(stranger.exitCode).to.equal(1);
  });
});
