import type { Socket } from 'node:net';
import { expect } from 'chai';
import { RequestBorder } from '../../../../src/server/http/request-border.ts';

describe('the border between requests', () => {
  it('passes on all bytes in order, and never cuts a head, whose time limit would run during a pause', () => {
    const requests = 'GET /rpc?key=k HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(1_000);
    const pieces: string[] = [];
    const socket = { writable: true, isPaused: () => false } as Socket;
    new RequestBorder(socket).pass(Buffer.from(requests), (piece) => pieces.push(String(piece)));
    expect(pieces).to.have.length.above(1);
    expect(pieces.join('')).to.equal(requests);
    for (const piece of pieces) expect(piece.slice(-4)).to.equal('\r\n\r\n');
  });
});
