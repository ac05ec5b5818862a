// A bug for the checker to find: the leader acknowledges writes before any other replica has them.
import { BrokerConnection } from '../../../../src/kafka/connection/connection.ts';

const { request } = BrokerConnection.prototype;

BrokerConnection.prototype.request = function (api, body, options) {
  return request.bind(this)(api, body.acks === -1 ? { ...body, acks: 1 } : body, options);
};
