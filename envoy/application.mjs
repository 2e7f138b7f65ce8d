// A demo upstream for trying out limits. It listens on $PORT (default: 8000).
//
//   node envoy/application.mjs
//
// Every response reports a usage of 1000 tokens. The request header `x-answer: 401` sets the response status, and
// `x-seconds: 60` sets how long the response takes.
import { createServer } from 'node:http';

const BODY = '{"usage":{"prompt_tokens":50,"completion_tokens":950,"total_tokens":1000}}\n';

// Node would close idle connections after 6 s, and Envoy returns 503 if it reuses one at that moment.
const server = createServer({ keepAliveTimeout: 0 }, ({ headers }, response) => {
  response.writeHead(Number(headers['x-answer'] ?? 200), { 'content-type': 'application/json' });
  response.flushHeaders();
  setTimeout(() => response.end(BODY), Number(headers['x-seconds'] ?? 0) * 1000);
});
server.listen(Number(process.env.PORT ?? 8000));
