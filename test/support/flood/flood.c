/*
 * An open-loop load generator that calls ShouldRateLimit on a fixed schedule. Like Envoy, it cancels a call with
 * RST_STREAM after 20 ms. One core generates about 2 million calls/s.
 *
 *   flood PORT SECONDS CLASS...
 *   CLASS: name,calls/s,first connection,connections,descriptor key,distinct values (0: unique per call)[,from,to]
 *
 * FLOOD_HEADERS names a file of header blocks to replay, each preceded by its length in two bytes. A connection sends the
 * first block once, and then cycles through the others. FLOOD_MESSAGES names a file of gRPC messages in the same form,
 * which every class cycles through instead of building its own.
 *
 * Prints JSON with each class's scheduled calls and its OK, OVER_LIMIT and error responses within 20 ms, in total and
 * per 100 ms. It respects the server's stream limit, and a call that gets no stream in time fails.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define PATIENCE 0.020
#define TICK 0.0005
#define CONNECTIONS_MAX 512
#define CLASSES_MAX 8
#define TENTHS_MAX 300
/* The size of each connection's ring of pending calls. It must be a power of two. */
#define CALLS 65536
#define BUFFER (1 << 20)

enum { DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE };
enum { OK = 1, OVER_LIMIT = 2 };

typedef struct {
  double due;
  uint8_t class, isOpen, code;
} Call;

typedef struct {
  int fd, isReady;
  uint32_t open, openMax;
  /* Calls are numbered from 0; number n has stream 2 n + 1. */
  uint32_t next, oldest;
  int64_t window;
  uint8_t *out, *in;
  size_t outLength, outSent, inLength;
  Call *calls;
} Connection;

typedef struct {
  char name[32], key[32];
  double rate, from, to;
  int first, connections;
  long values;
  long made, due, ok, over, failed;
  uint32_t turn;
  uint8_t body[200];
  int bodyLength, valueAt;
  uint32_t dueIn[TENTHS_MAX], answeredIn[TENTHS_MAX];
} Class;

static Connection connections[CONNECTIONS_MAX];
static Class classes[CLASSES_MAX];
static int connectionCount, classCount, port, poller;
static double startedAt;
static long lostConnections;
static uint64_t chance = 0x9e3779b97f4a7c15u;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec * 1e-9;
}

static uint64_t random64(void) {
  chance ^= chance << 13;
  chance ^= chance >> 7;
  return chance ^= chance << 17;
}

static void put(Connection *to, const void *bytes, size_t length) {
  if (to->outLength + length > BUFFER) {
    memmove(to->out, to->out + to->outSent, to->outLength - to->outSent);
    to->outLength -= to->outSent;
    to->outSent = 0;
  }
  if (to->outLength + length > BUFFER) return;
  memcpy(to->out + to->outLength, bytes, length);
  to->outLength += length;
}

static void putFrame(Connection *to, int type, int flags, uint32_t stream, const void *payload, int length) {
  uint8_t head[9] = {length >> 16, length >> 8, length, type, flags, stream >> 24, stream >> 16, stream >> 8, stream};
  put(to, head, 9);
  if (length > 0) put(to, payload, length);
}

/* The first request of a connection adds its headers to the HPACK dynamic table. Later ones use indexes. */
static const char *const FIELDS[][2] = {
  {":path", "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"},
  {":authority", "weir"},
  {"content-type", "application/grpc"},
  {"te", "trailers"},
  {"grpc-timeout", "20m"},
};
#define FIELD_COUNT 5

static void putRequestHead(Connection *to, uint32_t stream, int isFirst) {
  uint8_t block[300] = {0x83, 0x86};
  int length = 2;
  for (int i = 0; i < FIELD_COUNT; i++) {
    if (!isFirst) {
      block[length++] = 0x80 | (61 + FIELD_COUNT - i);
      continue;
    }
    block[length++] = 0x40;
    for (int part = 0; part < 2; part++) {
      int size = strlen(FIELDS[i][part]);
      block[length++] = size;
      memcpy(block + length, FIELDS[i][part], size);
      length += size;
    }
  }
  putFrame(to, HEADERS, 4, stream, block, length);
}

#define BLOCKS_MAX 65536
#define BLOCK_BYTES_MAX (16 << 20)
static const uint8_t *blocks[BLOCKS_MAX], *messages[BLOCKS_MAX];
static int blockCount, messageCount;

/* Returns the number of blocks in the file that the variable names, or 0 if it is not set. */
static int readBlocks(const char *variable, const uint8_t **into, int countMin) {
  const char *path = getenv(variable);
  if (path == NULL) return 0;
  uint8_t *bytes = malloc(BLOCK_BYTES_MAX);
  FILE *file = fopen(path, "rb");
  size_t length = file == NULL ? 0 : fread(bytes, 1, BLOCK_BYTES_MAX, file), at = 0;
  int count = 0;
  for (; at + 2 <= length && count < BLOCKS_MAX; at += 2 + (bytes[at] << 8 | bytes[at + 1])) {
    into[count++] = bytes + at;
  }
  if (at != length || count < countMin) {
    fprintf(stderr, "invalid %s '%s': expected a file of %d to %d blocks\n", variable, path, countMin, BLOCKS_MAX);
    exit(2);
  }
  fclose(file);
  return count;
}

static void putRecordedHead(Connection *to, uint32_t stream, uint32_t call) {
  const uint8_t *block = blocks[call == 0 ? 0 : 1 + (call - 1) % (blockCount - 1)];
  putFrame(to, HEADERS, 4, stream, block + 2, block[0] << 8 | block[1]);
}

#define VALUE_LENGTH 16

/* A gRPC message with one descriptor of one entry; the value's digits are filled in for each call. */
static void prepareBody(Class *class) {
  int keyLength = strlen(class->key), entry = 4 + keyLength + VALUE_LENGTH, descriptor = entry + 2;
  int message = 7 + 2 + descriptor, at = 0;
  uint8_t *body = class->body;
  uint8_t prefix[] = {0, 0, 0, 0, message, 0x0a, 5, 'f', 'l', 'o', 'o', 'd', 0x12, descriptor, 0x0a, entry, 0x0a, keyLength};
  memcpy(body, prefix, sizeof prefix);
  at = sizeof prefix;
  memcpy(body + at, class->key, keyLength);
  at += keyLength;
  body[at++] = 0x12;
  body[at++] = VALUE_LENGTH;
  class->valueAt = at;
  class->bodyLength = at + VALUE_LENGTH;
}

static int tenthOf(double due) {
  int tenth = (due - startedAt) * 10;
  return tenth < 0 ? 0 : tenth < TENTHS_MAX ? tenth : TENTHS_MAX - 1;
}

static void end(Connection *at, Call *call, int isAnswered) {
  Class *class = &classes[call->class];
  call->isOpen = 0;
  at->open--;
  if (!isAnswered) return;
  class->answeredIn[tenthOf(call->due)]++;
  if (call->code == OK) class->ok++;
  else if (call->code == OVER_LIMIT) class->over++;
  else class->failed++;
}

static void connectAnew(Connection *connection) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  struct epoll_event event = {.events = EPOLLIN, .data.ptr = connection};
  int one = 1;
  if (connection->fd > 0) {
    close(connection->fd);
    lostConnections++;
  }
  connection->fd = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(connection->fd, (void *)&address, sizeof address) != 0) {
    fprintf(stderr, "port %d: %s\n", port, strerror(errno));
    exit(1);
  }
  setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  fcntl(connection->fd, F_SETFL, O_NONBLOCK);
  connection->isReady = connection->open = connection->next = connection->oldest = 0;
  connection->outLength = connection->outSent = connection->inLength = 0;
  connection->openMax = 100;
  connection->window = 65535;
  put(connection, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24);
  putFrame(connection, SETTINGS, 0, 0, NULL, 0);
  uint32_t room = htonl(0x7fffffff - 65535);
  putFrame(connection, WINDOW_UPDATE, 0, 0, &room, 4);
  epoll_ctl(poller, EPOLL_CTL_ADD, connection->fd, &event);
}

static void flush(Connection *connection) {
  while (connection->outSent < connection->outLength) {
    ssize_t sent = send(connection->fd, connection->out + connection->outSent, connection->outLength - connection->outSent, MSG_NOSIGNAL);
    if (sent < 0 && errno == EAGAIN) return;
    if (sent <= 0) return connectAnew(connection);
    connection->outSent += sent;
  }
  connection->outLength = connection->outSent = 0;
}

static uint32_t number(const uint8_t *bytes) {
  return (uint32_t)bytes[0] << 24 | bytes[1] << 16 | bytes[2] << 8 | bytes[3];
}

static void applySettings(Connection *connection, const uint8_t *payload, int length) {
  for (int at = 0; at + 6 <= length; at += 6) {
    if (payload[at + 1] == 3) connection->openMax = number(payload + at + 2);
  }
  putFrame(connection, SETTINGS, 1, 0, NULL, 0);
  connection->isReady = 1;
}

/* Returns false if the server closes the connection. */
static int take(Connection *connection, const uint8_t *frame, int length) {
  const uint8_t *payload = frame + 9;
  int flags = frame[4];
  uint32_t stream = number(frame + 5), call = stream >> 1;
  Call *known = &connection->calls[call % CALLS];
  int isOpen = stream > 0 && call >= connection->oldest && call < connection->next && known->isOpen;
  switch (frame[3]) {
    case DATA:
      /* Field 1, the overall code, follows the gRPC prefix. */
      if (isOpen && length >= 7 && payload[5] == 8) known->code = payload[6];
      break;
    case HEADERS:
      if (isOpen && (flags & 1)) end(connection, known, 1);
      break;
    case RST_STREAM:
      if (isOpen) end(connection, known, 0);
      break;
    case SETTINGS:
      if (!(flags & 1)) applySettings(connection, payload, length);
      break;
    case PING:
      if (!(flags & 1)) putFrame(connection, PING, 1, 0, payload, 8);
      break;
    case WINDOW_UPDATE:
      if (stream == 0) connection->window += number(payload) & 0x7fffffff;
      break;
    case GOAWAY:
      return 0;
  }
  return 1;
}

static void receive(Connection *connection) {
  ssize_t got = recv(connection->fd, connection->in + connection->inLength, BUFFER - connection->inLength, 0);
  if (got < 0 && errno == EAGAIN) return;
  if (got <= 0) return connectAnew(connection);
  connection->inLength += got;
  size_t at = 0;
  while (connection->inLength - at >= 9) {
    const uint8_t *frame = connection->in + at;
    size_t length = frame[0] << 16 | frame[1] << 8 | frame[2];
    if (connection->inLength - at < 9 + length) break;
    if (!take(connection, frame, length)) return connectAnew(connection);
    at += 9 + length;
  }
  memmove(connection->in, connection->in + at, connection->inLength - at);
  connection->inLength -= at;
}

static void giveUpLate(Connection *connection, double time) {
  static const uint8_t CANCEL[4] = {0, 0, 0, 8};
  for (; connection->oldest != connection->next; connection->oldest++) {
    Call *call = &connection->calls[connection->oldest % CALLS];
    if (!call->isOpen) continue;
    if (time - call->due < PATIENCE) return;
    end(connection, call, 0);
    putFrame(connection, RST_STREAM, 0, 2 * connection->oldest + 1, CANCEL, 4);
  }
}

static Connection *withRoom(Class *class) {
  for (int i = 0; i < class->connections; i++) {
    Connection *connection = &connections[class->first + (class->turn + i) % class->connections];
    int isFree = connection->isReady && connection->open < connection->openMax && connection->window > 200 &&
                 connection->outLength < BUFFER / 2 && connection->next - connection->oldest < CALLS - 1;
    if (!isFree) continue;
    class->turn += i + 1;
    return connection;
  }
  return NULL;
}

static void makeCall(Connection *connection, Class *class, double due) {
  uint32_t call = connection->next++, stream = 2 * call + 1;
  uint64_t value = class->values > 0 ? (uint64_t)(class->made % class->values) : random64();
  for (int digit = VALUE_LENGTH - 1; digit >= 0; digit--, value >>= 4) {
    class->body[class->valueAt + digit] = "0123456789abcdef"[value & 15];
  }
  connection->calls[call % CALLS] = (Call){.due = due, .class = class - classes, .isOpen = 1};
  connection->open++;
  const uint8_t *message = messageCount > 0 ? messages[class->made % messageCount] : NULL;
  int length = message == NULL ? class->bodyLength : message[0] << 8 | message[1];
  connection->window -= length;
  if (blockCount > 0) putRecordedHead(connection, stream, call);
  else putRequestHead(connection, stream, call == 0);
  putFrame(connection, DATA, 1, stream, message == NULL ? class->body : message + 2, length);
}

/* Sends the calls that are due. A call waits for a free stream until its deadline. */
static void makeCalls(Class *class, double time) {
  for (;; class->made++) {
    double due = startedAt + class->from + class->made / class->rate;
    if (due > time || due > startedAt + class->to) return;
    Connection *connection = withRoom(class);
    if (connection == NULL && time - due < PATIENCE) return;
    class->due++;
    class->dueIn[tenthOf(due)]++;
    if (connection != NULL) makeCall(connection, class, due);
  }
}

static void turn(double time) {
  struct epoll_event events[CONNECTIONS_MAX];
  int count = epoll_wait(poller, events, CONNECTIONS_MAX, 0);
  for (int i = 0; i < count; i++) receive(events[i].data.ptr);
  for (int i = 0; i < connectionCount; i++) giveUpLate(&connections[i], time);
  for (int i = 0; i < classCount; i++) makeCalls(&classes[i], time);
  for (int i = 0; i < connectionCount; i++) flush(&connections[i]);
}

static void readClass(const char *text, double seconds) {
  Class *class = &classes[classCount++];
  class->to = seconds;
  int fields = sscanf(text, "%31[^,],%lf,%d,%d,%31[^,],%ld,%lf,%lf", class->name, &class->rate, &class->first,
                      &class->connections, class->key, &class->values, &class->from, &class->to);
  int last = class->first + class->connections;
  if (fields < 6 || last > CONNECTIONS_MAX || classCount >= CLASSES_MAX) {
    fprintf(stderr, "no class: %s\n", text);
    exit(2);
  }
  if (last > connectionCount) connectionCount = last;
  prepareBody(class);
}

static void print(const char *name, const uint32_t *counts, int tenths) {
  printf("\"%s\":[", name);
  for (int i = 0; i < tenths; i++) printf("%s%u", i > 0 ? "," : "", counts[i]);
  printf("]");
}

int main(int count, char **words) {
  if (count < 4) return 2;
  port = atoi(words[1]);
  double seconds = atof(words[2]);
  for (int i = 3; i < count; i++) readClass(words[i], seconds);
  blockCount = readBlocks("FLOOD_HEADERS", blocks, 2);
  messageCount = readBlocks("FLOOD_MESSAGES", messages, 1);
  poller = epoll_create1(0);
  chance ^= (uint64_t)(now() * 1e9);
  for (int i = 0; i < connectionCount; i++) {
    connections[i].out = malloc(BUFFER);
    connections[i].in = malloc(BUFFER);
    connections[i].calls = calloc(CALLS, sizeof(Call));
    connectAnew(&connections[i]);
  }
  startedAt = 1e12; /* Nothing is due before all connections are ready. */
  for (int ready = 0; ready < connectionCount;) {
    turn(now());
    ready = 0;
    for (int i = 0; i < connectionCount; i++) ready += connections[i].isReady;
  }
  startedAt = now();
  double next = startedAt, longest = 0, before = startedAt;
  for (double time = startedAt; time < startedAt + seconds + PATIENCE; time = now()) {
    if (time - before > longest) longest = time - before;
    before = time;
    turn(time);
    next += TICK;
    double left = next - now();
    if (left < -0.01) next = now();
    if (left > 0) nanosleep(&(struct timespec){0, left * 1e9}, NULL);
  }
  printf("{\"lostConnections\":%ld,\"longestGapMs\":%.1f,\"classes\":{", lostConnections, longest * 1e3);
  for (int i = 0; i < classCount; i++) {
    Class *class = &classes[i];
    int tenths = seconds * 10 < TENTHS_MAX ? seconds * 10 : TENTHS_MAX;
    printf("%s\"%s\":{\"due\":%ld,\"ok\":%ld,\"over\":%ld,\"failed\":%ld,", i > 0 ? "," : "", class->name, class->due,
           class->ok, class->over, class->failed);
    print("dueIn", class->dueIn, tenths);
    printf(",");
    print("answeredIn", class->answeredIn, tenths);
    printf("}");
  }
  puts("}}");
  return 0;
}
