// One member of a replicated state machine. Proposes commands until it is killed, and prints each result, which is the
// state then.
import { replicate } from '../../../dist/embed/embed.js';
import { chain } from './chain.mjs';

const [brokers, topic, name] = process.argv.slice(2);
const together = 32;
let next = 0;

const member = await replicate({ brokers: brokers.split(','), topic, machine: () => ({ state: 0, apply: chain }) });

async function propose() {
  for (;;) {
    const id = `${name}-${next}`;
    next += 1;
    try {
      console.log(`applied ${id} ${await member.propose(id)}`);
    } catch (error) {
      if (!['write_outcome_unknown', 'log_unavailable'].includes(error.code)) throw error;
    }
  }
}
for (let i = 0; i < together; i += 1) void propose();
