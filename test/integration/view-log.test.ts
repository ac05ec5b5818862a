import { renameSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { queryLog } from '../../src/node/log-queries.ts';
import type { Entry } from '../../src/runtime/access.ts';
import { parseLogRequest } from '../../src/table/log/log-query.ts';
import { allOfLog, logAnswerOf } from '../support/clients/log-lines.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, basic } from '../support/nodes/access-file.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

describe('a view over the log', function () {
  this.timeout(120_000);
  const topic = freshTopicName('viewed');
  const other = { topic: `${topic}-other`, rows: 'records' };
  const view = { table: 'events', fields: ['n', '$record.headers.trace'], log: true };
  const entryWith = (prefix: string): Entry => ({
    name: 'a',
    key: '',
    grants: [{ right: 'history', table: 'v', prefix }],
  });
  const headers = basic('support');
  let access: AccessFile;
  let node: InProcessNode;
  let entry: Entry;

  function configure(views: object, tables: object = { other, events: { topic, rows: 'records' } }): void {
    writeFileSync(`${access.path}.new`, `${JSON.stringify({ clusterName: topic, tables, views })}\n`);
    renameSync(`${access.path}.new`, `${access.path}.json`);
  }

  async function ask(body: object) {
    const response = await node.fetch('/rpc/log?table=v', { method: 'POST', body: JSON.stringify(body), headers });
    return logAnswerOf(response.status, await response.text());
  }

  /** Makes a change after a query's first match, and returns the number of its matches with its error. */
  async function outcomeOf(change: () => unknown): Promise<string> {
    entry = entryWith('');
    const login = node.openTables.for({ entry, latestEntry: () => entry, audit: () => {} });
    let matches = 0;
    const onMatch = async (): Promise<void> => {
      matches += 1;
      if (matches === 1) await change();
    };
    const question = { names: ['v'], request: parseLogRequest({}, Date.now()) };
    return queryLog(node.openTables, login, question, { signal: new AbortController().signal, onMatch }).then(
      () => `${matches}`,
      ({ code }) => `${matches} ${code}`,
    );
  }

  before(async function () {
    const kafka = await sharedKafka(this);
    for (const name of [topic, other.topic, `${topic}-next`]) await createTopic(kafka, name, { partitions: 3 });
    const records = Array.from({ length: 9 }, (_, n) => ({
      key: 'ada',
      value: JSON.stringify({ n, name: 'ada' }),
      headers: { trace: `t${n}`, user: 'ada' },
      partition: n % 3,
    }));
    await produceRaw(kafka, topic, records);
    await produceRaw(kafka, `${topic}-next`, records.slice(5));
    access = new AccessFile({ support: ['history:v'] });
    configure({ v: view });
    const files = { CONFIG_FILE: `${access.path}.json`, ACCESS_FILE: access.path };
    node = await (await InProcessNode.start({ BROKER_LIST: kafka.brokerList, ...files })).ready();
  });
  after(async () => {
    await node?.stop();
    access?.remove();
  });

  it('is listed, and pages through all partitions with only the named header', async () => {
    expect(await (await node.fetch('/tables', { headers })).text()).to.include('"table":"v","view":true,"log":true');
    const all = Array.from({ length: 9 }, (_, n) => ({ n, $record: { headers: { trace: `t${n}` } } }));
    for (const oldestFirst of [false, true]) {
      const { entries } = await allOfLog(ask, { limit: 2, oldestFirst });
      expect(entries.map(({ value }) => value)).to.have.deep.members(all);
    }
    expect(await ask({ where: { $search: 't4' }, count: true })).to.include({ count: 1 });
    expect(await ask({ where: { $search: 'ada' }, count: true })).to.include({ count: 0 });
  });

  it('ends a query when its right, its fields or its table change, and not for another view', async () => {
    const serves = (names: string) => until(() => node.openTables.views.join() === names, { what: 'the new views' });
    const changing = (views: object, tables?: object) => () => {
      configure(views, tables);
      return serves(Object.keys(views).join());
    };
    const narrow = (): void => {
      entry = entryWith('a');
    };
    expect(await outcomeOf(narrow)).to.equal('1 access_denied');
    expect(await outcomeOf(changing({ v: view, w: view }))).to.equal('9');
    expect(await outcomeOf(changing({ v: { ...view, fields: ['n'] } }))).to.equal('1 access_denied');
    const { after } = await ask({ limit: 1 });
    const swap = (): Promise<unknown> => {
      configure(
        { v: { ...view, fields: ['n'] } },
        { other, events: { topic: `${topic}-next`, rows: 'records', acceptLossOf: topic } },
      );
      return until(() => node.openTables.find('events').topic !== topic, { what: 'the swap' });
    };
    expect(await outcomeOf(swap)).to.equal('1 access_denied');
    expect(await ask({ after })).to.include({ code: 'position_gone' });
    expect((await allOfLog(ask, {})).entries.map(({ value }) => value)).to.have.deep.members(
      [5, 6, 7, 8].map((n) => ({ n })),
    );
    expect(await outcomeOf(changing({}, { other }))).to.equal('1 access_denied');
  });
});
