// The node asks for metadata in the last version without topic ids, as it has to with Event Hubs or Kafka before 2.8.
import { apis } from '../../../src/kafka/connection/apis.ts';
import { BrokerConnection } from '../../../src/kafka/connection/connection.ts';

const { version } = BrokerConnection.prototype;
BrokerConnection.prototype.version = function (api, versionMax) {
  return version.call(this, api, api === apis.metadata ? 9 : versionMax);
};
