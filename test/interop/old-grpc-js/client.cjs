// `node client.cjs ADDRESS METHOD REQUEST_HEX CALLS [CA_PATH]` makes the calls one after another, and fails on an error.
const { readFileSync } = require('node:fs');
const { Client, credentials } = require('@grpc/grpc-js');

const CALL_MS_MAX = 60_000;
const [address, method, hex, calls, caPath] = process.argv.slice(2);
const security = caPath ? credentials.createSsl(readFileSync(caPath)) : credentials.createInsecure();
const client = new Client(address, security);
const identity = (bytes) => bytes;

function call(remaining) {
  if (remaining === 0) return client.close();
  const options = { deadline: Date.now() + CALL_MS_MAX };
  client.makeUnaryRequest(method, identity, identity, Buffer.from(hex, 'hex'), options, (error) => {
    if (error) throw error;
    call(remaining - 1);
  });
}

call(Number(calls));
