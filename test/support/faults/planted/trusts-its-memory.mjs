// A bug for the checker to find: an owner runs operations without having read what earlier owners wrote. Nodes read slowly, so that it shows.
import '../steered-competing-owners.mjs';
import { setTimeout as sleep } from 'node:timers/promises';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { BrokerConnection } from '../../../../src/kafka/connection/connection.ts';
import { Tenure } from '../../../../src/table/write/tenure.ts';
import { Random } from '../../protocol/mutations.ts';
import { ignoreGaps } from './parts.mjs';

const random = new Random(1);
const { begin } = Tenure;
const { requestHeld } = BrokerConnection.prototype;

Tenure.begin = async (options) => Object.assign(await begin(options), { end: 0 });
BrokerConnection.prototype.requestHeld = async function (api, body, options) {
  const answer = await requestHeld.call(this, api, body, options);
  if (api === apis.fetch && body.maxWaitMs > 0) await sleep(random.below(300));
  return answer;
};
ignoreGaps();
