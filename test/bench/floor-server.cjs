/**
 * The benchmark's control: the least that a Node.js service with Redis can cost. It parses only frame headers, counts
 * the calls of each turn with one INCRBY, and then sends the same response to all of them.
 * It is CommonJS, so that its start includes neither type stripping nor the module loader.
 */
const { env, getBuiltinModule } = process;
const PREFACE_BYTES = 24;
const HEADER_BYTES = 9;
const NEWLINE = 10;
const [DATA, HEADERS, SETTINGS, WINDOW_UPDATE] = [0, 1, 4, 8];
const [END_STREAM, END_HEADERS] = [1, 4];

const frame = (type, flags, payload) =>
  Buffer.from([0, 0, payload.length, type, flags, 0, 0, 0, 0, ...payload]);
/** The window is large enough that it never needs another update. */
const GREETING = Buffer.concat([frame(SETTINGS, 0, []), frame(WINDOW_UPDATE, 0, [127, 0, 0, 0])]);
/** `:status: 200`, a message with the code OK, and `grpc-status: 0`. */
const RESPONSE = [
  frame(HEADERS, END_HEADERS, [0x88]),
  frame(DATA, 0, [0, 0, 0, 0, 2, 8, 1]),
  frame(HEADERS, END_HEADERS | END_STREAM, Buffer.from('\x00\x0bgrpc-status\x010')),
];
const RESPONSE_BYTES = RESPONSE.reduce((sum, { length }) => sum + length, 0);

const [redisHost, redisPort] = env.REDIS_URL.split(':');
const redis = getBuiltinModule('node:net').connect({ host: redisHost, port: redisPort, noDelay: true });
/** The socket reads that wait for the next INCRBY, and those that wait for each reply. */
let batch = [];
const sent = [];

function flush() {
  const calls = batch.reduce((sum, { streams }) => sum + streams.length, 0);
  redis.write(`INCRBY remote_address ${calls}\r\n`);
  sent.push(batch);
  batch = [];
}

redis.on('data', (replies) => {
  for (const byte of replies) if (byte === NEWLINE) sent.shift().forEach(respond);
});

function respond({ socket, streams }) {
  const out = Buffer.allocUnsafe(streams.length * RESPONSE_BYTES);
  let offset = 0;
  for (const stream of streams) {
    for (const bytes of RESPONSE) {
      out.set(bytes, offset);
      out.writeUInt32BE(stream, offset + 5);
      offset += bytes.length;
    }
  }
  socket.write(out);
}

function serve(socket) {
  let unparsed = Buffer.alloc(0);
  let skip = PREFACE_BYTES;
  socket.on('error', () => socket.destroy()).write(GREETING);
  socket.on('data', (chunk) => {
    const bytes = unparsed.length === 0 ? chunk : Buffer.concat([unparsed, chunk]);
    const streams = [];
    let offset = skip;
    while (offset + HEADER_BYTES <= bytes.length) {
      if (bytes[offset + 3] === DATA) streams.push(bytes.readUInt32BE(offset + 5));
      offset += HEADER_BYTES + bytes.readUIntBE(offset, 3);
    }
    unparsed = bytes.subarray(offset);
    skip = Math.max(0, offset - bytes.length);
    if (streams.length > 0 && batch.push({ socket, streams }) === 1) setImmediate(flush);
  });
}

getBuiltinModule('node:net')
  .createServer({ noDelay: true }, serve)
  .listen(env.GRPC_PORT, env.GRPC_HOST);
for (const port of [env.PORT, env.PROMETHEUS_ADDR.split(':').at(-1)])
  getBuiltinModule('node:http')
    .createServer((_, response) => response.end())
    .listen(port, env.HOST);
