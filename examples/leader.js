// However many processes run this, one of them does the job. If it dies, another takes over. It needs a node
// (npm start), and something that restarts it after an error.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'bitacora-db/client';

const { NODE = 'localhost:8182' } = process.env;
const name = `process ${process.pid}`;
const db = await connect({ nodes: [NODE] });

/** Must take less than the 10 seconds after which another process may take over. */
async function doJob() {
  console.log(`${name} does the job`);
  await sleep(3_000);
}

/** The condition was false: somebody else leads. */
function refused(error) {
  if (error.code !== 'condition_failed') throw error;
}

for (;;) {
  let term = await db.put('leader', name, { onlyIf: 'absent', ttlMs: 10_000 }).catch(refused);
  while (term !== undefined) {
    await doJob();
    term = await db.expire('leader', 10_000, { onlyIf: term }).catch(refused);
  }
  await sleep(1_000);
}
