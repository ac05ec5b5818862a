// A bug for the checker to find: a node runs a forwarded write however late it reads it, and takes the partition back
// for it.
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode } from '../../../../src/runtime/errors.ts';
import { Router } from '../../../../src/table/write/router.ts';

const { runForwarded } = Router.prototype;

Router.prototype.runForwarded = async function (call, request) {
  for (; ; await sleep(50)) {
    try {
      return await runForwarded.call(this, call, { ...request, ticket: undefined });
    } catch (error) {
      if (!hasCode(error, 'owner_changed') || performance.now() > call.deadlineMs) throw error;
    }
  }
};
