// A bug for the checker to find: an owner runs operations without having read what earlier owners wrote. Nodes read
// slowly, so that it shows.
import '../steered-competing-owners.ts';
import { setTimeout as sleep } from 'node:timers/promises';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { BrokerConnection } from '../../../../src/kafka/connection/connection.ts';
import { Tenure } from '../../../../src/table/write/tenure.ts';
import { Random } from '../../protocol/mutations.ts';
import { ignoreGaps } from './parts.ts';

const random = new Random(1);
const { begin } = Tenure;
const { requestHeld } = BrokerConnection.prototype;

Tenure.begin = async (options) => Object.assign(await begin(options), { end: 0 });
BrokerConnection.prototype.requestHeld = async function (api, body, options) {
  const answer = await requestHeld.bind(this)(api, body, options);
  if (Object.is(api, apis.fetch) && Number(body.maxWaitMs) > 0) await sleep(random.below(300));
  return answer;
};
ignoreGaps();
