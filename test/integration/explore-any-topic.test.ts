import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import kafkajs from 'kafkajs';
import type { Browser, Page } from 'playwright-core';
import { startBrowser } from '../support/clients/browser.ts';
import { kafkajsClient } from '../support/kafka/client.ts';
import { type OwnKafka, onKafkaOnly, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, produceRaw, withAdmin } from '../support/kafka/topics.ts';
import { Explored } from '../support/nodes/explored.ts';
import { type TwelveTopics, twelveTopics } from '../support/samples/twelve-topics.ts';
import { until } from '../support/until.ts';

const { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } = kafkajs;

describe('Chromium and bitacora explore, on a real Kafka whose login may only read and describe', function () {
  this.timeout(300_000);
  const login = { mechanism: 'plain', username: 'reader', password: 'just looking' } as const;
  const errors: string[] = [];
  let kafka: OwnKafka;
  let browser: Browser;
  let folder: string | undefined;
  let twelve: TwelveTopics;
  let explored: Explored | undefined;
  let page: Page;
  let stateBefore: object;

  /** All topics with their offsets, and all groups with theirs. */
  const stateOfKafka = () =>
    withAdmin(kafka, async (admin) => {
      const names = (await admin.listTopics()).sort();
      const topics = [];
      // Kafka writes to its own topics whenever it likes.
      for (const name of names) topics.push([name, name.startsWith('__') || (await admin.fetchTopicOffsets(name))]);
      const groups = [];
      for (const { groupId } of (await admin.listGroups()).groups) {
        groups.push([groupId, await admin.fetchOffsets({ groupId })]);
      }
      return { topics, groups };
    });

  before(async function () {
    onKafkaOnly(this);
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    const port = await freePort();
    const loginPort = await freePort();
    const controllerPort = await freePort();
    const listeners = `PLAINTEXT://127.0.0.1:${port},LOGIN://127.0.0.1:${loginPort}`;
    const module = 'org.apache.kafka.common.security.plain.PlainLoginModule required';
    kafka = await ownKafka(this, {
      port,
      settings: {
        listeners: `${listeners},CONTROLLER://127.0.0.1:${controllerPort}`,
        'advertised.listeners': listeners,
        'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
        'inter.broker.listener.name': 'PLAINTEXT',
        'controller.quorum.voters': `1@127.0.0.1:${controllerPort}`,
        'listener.name.login.sasl.enabled.mechanisms': 'PLAIN',
        'listener.name.login.plain.sasl.jaas.config': `${module} user_${login.username}="${login.password}";`,
        'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'super.users': 'User:ANONYMOUS',
      },
    });
    twelve = await twelveTopics(kafka, (format) => `shop.${format}`);
    await createTopic(kafka, 'salaries');
    await produceRaw(kafka, 'salaries', [{ key: 'bruno', value: '1' }]);
    const rule = (operation: number, resourceName: string) => ({
      resourceType: AclResourceTypes.TOPIC,
      resourceName,
      resourcePatternType: ResourcePatternTypes.PREFIXED,
      principal: `User:${login.username}`,
      host: '*',
      operation,
      permissionType: AclPermissionTypes.ALLOW,
    });
    await withAdmin(kafka, async (admin) => {
      await admin.createAcls({ acl: [rule(AclOperationTypes.READ, 'shop.')] });
      await admin.createAcls({ acl: [rule(AclOperationTypes.DESCRIBE, 's')] });
      // Somebody else's group, whose offset must stay.
      await admin.fetchOffsets({ groupId: 'billing', topics: ['shop.json'] });
      await admin.setOffsets({ groupId: 'billing', topic: 'shop.json', partitions: [{ partition: 0, offset: '1' }] });
    });
    const reader = kafkajsClient({ brokerList: `127.0.0.1:${loginPort}` }, { sasl: login }).admin();
    await reader.connect();
    await until(async () => (await reader.listTopics()).includes('salaries')).finally(() => reader.disconnect());
    stateBefore = await stateOfKafka();

    folder = await mkdtemp(join(tmpdir(), 'bitacora-explore-'));
    const properties = [
      `bootstrap.servers=127.0.0.1:${loginPort}`,
      'security.protocol=SASL_PLAINTEXT',
      'sasl.mechanism=PLAIN',
      `sasl.jaas.config=${module} username="${login.username}" password="${login.password}";`,
      `schema.registry.url=${twelve.registry.url}`,
    ];
    await writeFile(join(folder, 'client.properties'), properties.join('\n'));
    explored = await Explored.start([join(folder, 'client.properties')]);
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    page.on('pageerror', ({ message }) => errors.push(message));
    await page.goto(explored.process.stdout.trim());
  });
  afterEach(() => expect(errors).to.deep.equal([]));
  after(async () => {
    explored?.process.child.kill('SIGKILL');
    await Promise.all([browser?.close(), twelve?.registry.stop(), kafka?.stop()]);
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  it('goes from the link to a filtered row in each of twelve formats, with no setting', async () => {
    expect(twelve.topics).to.have.length(12);
    for (const { topic, where, row, valueKind } of twelve.topics) {
      await page.getByRole('link', { name: topic, exact: true }).click();
      await page.locator('#result strong', { hasText: /^([3-9]|\d\d+) rows$/ }).waitFor();
      expect(await page.locator('#topic').textContent(), topic).to.include(`Values: ${valueKind} `);
      await page.getByLabel('Filter', { exact: true }).fill(where);
      await page.keyboard.press('Enter');
      await page.locator('#result strong', { hasText: /^1 row$/ }).waitFor();
      const cells = await page.locator('#rows tbody td').allTextContents();
      expect(cells, topic).to.include.members(Object.values(row.fields).map(String));
      await page.getByRole('link', { name: 'Topics', exact: true }).click();
    }
  });

  it('says in its place that a topic may not be read', async () => {
    const line = page.getByRole('row').filter({ hasText: 'salaries' });
    expect(await line.textContent()).to.include('This login may not read the topic.');
    await line.getByRole('link').click();
    expect(await page.getByRole('alert').textContent()).to.match(/cannot be opened.*the rights Read and Describe/);
  });

  it('gives the YAML of the twelve tables without the password', async () => {
    await page.getByRole('button', { name: 'Get YAML' }).click();
    const yaml = await page.getByRole('region', { name: 'YAML' }).textContent();
    for (const { topic } of twelve.topics) expect(yaml).to.include(`  ${topic}:\n`);
    expect(yaml).to.not.include(login.password);
  });

  it('leaves Kafka with the same topics, groups and offsets', async () => {
    expect(await explored!.stop()).to.equal(0);
    const state = await stateOfKafka();
    expect(state).to.deep.equal(stateBefore);
    expect(state.groups).to.have.length(1);
  });
});
