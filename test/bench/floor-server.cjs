/**
 * The benchmark's control: a Node.js server that sends the same response to every call, and parses only frame headers.
 * It is CommonJS, so that its start includes neither type stripping nor the module loader.
 */
const { env, getBuiltinModule } = process;
const PREFACE_BYTES = 24;
const HEADER_BYTES = 9;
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

function respond(socket, streams) {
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
    if (streams.length > 0) respond(socket, streams);
  });
}

getBuiltinModule('node:net')
  .createServer({ noDelay: true }, serve)
  .listen(env.GRPC_PORT, env.GRPC_HOST);
getBuiltinModule('node:http')
  .createServer((_, response) => response.end())
  .listen(env.PORT, env.HOST);
