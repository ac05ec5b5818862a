import { expect } from 'chai';
import { blindWriterOf, packGuardOf } from '../../../src/node/pack-guard.ts';
import type { TableSettings } from '../../../src/node/table-settings.ts';
import { parseAccessFile } from '../../../src/runtime/access.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';

const view = { where: '{}', fields: [], relations: [] };
const orders = {
  name: 'orders',
  rows: 'keys',
  keep: 'all',
  valueFormat: 'json',
  readOnly: false,
  views: [
    { ...view, name: 'shown' },
    { ...view, name: 'added', insert: { fields: ['note'] } },
    { ...view, name: 'changed', update: { fields: ['note'] } },
  ],
} as unknown as TableSettings;

function isBlind(rights: string, more: Partial<TableSettings> = {}): boolean {
  const entries = parseAccessFile(`owner certificate admin\nclient jwt:acme/sub ${rights}`);
  return blindWriterOf(entries.values(), { ...orders, ...more })?.name === 'client';
}

describe('a client that keeps a table from packing', () => {
  for (const rights of [
    'write',
    'write:orders read:products',
    'write:orders read:shown',
    'write:orders/eu: read:orders/eu:',
    'write:orders/{sub}: read:orders/{sub}:',
    'admin:*/eu:',
    'write:added read:added',
    'admin:changed',
  ]) {
    it(`has "${rights}"`, () => expect(isBlind(rights)).to.equal(true));
  }

  for (const rights of [
    'read write',
    'admin:orders',
    'read:orders write:orders/eu: write:added',
    'read:orders/eu: history sql',
    'write:products',
    'admin:shown',
  ]) {
    it(`does not have "${rights}"`, () => expect(isBlind(rights)).to.equal(false));
  }

  it('counts for the old topic while the table is swapped to one that takes no writes', () => {
    const entries = parseAccessFile('client jwt:acme/sub write');
    const next = { ...orders, valueFormat: 'debezium' } as const;
    const options = { entries: () => entries, tables: () => [next] as const, logger: silentLogger };
    expect([orders, next].map((opened) => packGuardOf(opened, options)())).to.deep.equal([false, true]);
  });

  it('counts on a read-only node, but not for a table that no node can write to', () => {
    expect(isBlind('write', { readOnly: true })).to.equal(true);
    expect(isBlind('write', { valueFormat: 'debezium' })).to.equal(false);
  });
});
