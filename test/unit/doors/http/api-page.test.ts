import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { openApi } from '../../../../src/doors/http/openapi.ts';
import { positionHeaderMax } from '../../../../src/doors/http/session-position.ts';
import { headersTimeoutMs, requestTimeoutMs } from '../../../../src/doors/http/transport/connections.ts';
import { keepAliveTimeoutMs } from '../../../../src/doors/http/transport/response-writer.ts';
import { errorTable } from '../../../../src/runtime/errors.ts';
import { keyBytesMax, scanLimitMax } from '../../../../src/table/table.ts';
import { sourceFiles } from '../../structure/sources.ts';

const page = readFileSync(new URL('../../../../docs/API.md', import.meta.url), 'utf8');
const nodePage = readFileSync(new URL('../../../../docs/contributors/NODE-API.md', import.meta.url), 'utf8');
const wirePage = readFileSync(new URL('../../../../docs/contributors/HTTP.md', import.meta.url), 'utf8');
const allPages = page + nodePage + wirePage;

describe('docs/API.md', () => {
  it('names no error that the table does not have', () => {
    const named = [...allPages.matchAll(/`(?:\d{3} )([a-z_]+)`/g)].map(([, code]) => code!);
    expect(named.length).to.be.greaterThan(5);
    for (const code of named) expect(errorTable).to.have.property(code);
  });

  it('has every path, parameter and header that the API describes', () => {
    const { paths } = openApi('0', 1) as { paths: Record<string, Record<string, { parameters?: { name: string }[] }>> };
    for (const [path, item] of Object.entries(paths)) {
      const text = path.startsWith('/rpc/cluster') ? nodePage : page;
      expect(text).to.match(new RegExp(`[\` ]${path.replace('.', '\\.')}[?\`]`));
      for (const { parameters = [] } of Object.values(item)) {
        for (const { name } of parameters) expect(text, name).to.match(new RegExp(`\\b${name}\\b`));
      }
    }
    const headers = ['Partition', 'Offset', 'Timestamp', 'Source', 'Position', 'Expires-At', 'Content-Type'];
    for (const name of headers) expect(page).to.include(`\`Bitacora-${name}\``);
    for (const name of ['Caught-Up', 'Topic']) expect(nodePage).to.include(`\`Bitacora-${name}\``);
  });

  it('has the limits that hold', () => {
    expect(page).to.include(`${keyBytesMax.toLocaleString('en-US')} bytes`);
    expect(page).to.include(`the most entries in the page, 1 to ${scanLimitMax.toLocaleString('en-US')};`);
    expect(page).to.include(`unless it has more than ${positionHeaderMax.toLocaleString('en-US')} characters`);
    expect(page).to.include(`headers to arrive | ${headersTimeoutMs / 1_000} s |`);
    expect(page).to.include(`whole request to arrive | ${requestTimeoutMs / 1_000} s |`);
    expect(page).to.include(`idle connection | ${keepAliveTimeoutMs / 1_000} s |`);
    const targetBytesMax = keyBytesMax * 3 + 16 * 1024;
    expect(page).to.include(`request target (path and query) | ${targetBytesMax.toLocaleString('en-US')} bytes`);
    expect(page).to.include(`headers together | ${(targetBytesMax + 16 * 1024).toLocaleString('en-US')} bytes`);
  });

  it('names no metric and no option that does not exist', () => {
    const sources = sourceFiles('src')
      .map(({ path }) => readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8'))
      .join();
    const metrics = [...allPages.matchAll(/`(bitacora_\w+)`/g)].map(([, name]) => name!);
    expect(metrics.length).to.be.greaterThan(2);
    for (const name of metrics) expect(sources).to.include(`'${name}'`);
    const variables = [...allPages.matchAll(/`([A-Z]+(?:_[A-Z]+)+)(?:=\w+)?`/g)].map(([, name]) => name!);
    expect(variables.length).to.be.greaterThan(3);
    for (const name of variables) expect(sources).to.include(`'${name}'`);
  });
});
