/** The baseline server: grpc-js with a handler that returns fixed bytes. It sends its port to the parent process. */
import { Server, ServerCredentials, type ServiceDefinition } from '@grpc/grpc-js';
import { SHOULD_RATE_LIMIT } from '../../src/rpc/should-rate-limit.ts';

const identity = (bytes: Buffer): Buffer => bytes;

const SERVICE: ServiceDefinition = {
  shouldRateLimit: {
    path: SHOULD_RATE_LIMIT,
    requestStream: false,
    responseStream: false,
    requestSerialize: identity,
    requestDeserialize: identity,
    responseSerialize: identity,
    responseDeserialize: identity,
  },
};

const response = Buffer.from(process.argv[2] ?? '', 'hex');
const server = new Server();
server.addService(SERVICE, {
  shouldRateLimit: (_call: unknown, reply: (error: null, message: Buffer) => void) => {
    reply(null, response);
  },
});
server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) => {
  if (error !== null) throw error;
  process.send?.(port);
});
process.on('disconnect', () => process.exit());
