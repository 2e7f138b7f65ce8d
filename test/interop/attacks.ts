/**
 * Hostile client behaviors that Weir must withstand. attacker.ts runs each on many connections, and reopens those that
 * the service closes.
 */
import { gzipSync } from 'node:zlib';
import { SHOULD_RATE_LIMIT } from '../../src/protocol/handlers/should-rate-limit.ts';
import { encodeHeaders } from '../../src/protocol/http2/hpack/encoder.ts';
import {
  bodyFrame,
  callFields,
  END_HEADERS,
  END_STREAM,
  type Fields,
  frame,
  headers,
  message,
  PREFACE,
  settings,
  uint32,
  windowUpdate,
} from '../support/clients/http2-frames.ts';

export interface Attack {
  readonly name: string;
  readonly connections: number;
  /** The first bytes of each connection. */
  readonly opening: readonly Uint8Array[];
  /** Returns the next chunk, which is sent as fast as the service accepts it. Null if nothing follows the opening. */
  readonly next: ((i: number) => Uint8Array) | null;
  /** The delay between the bytes of the opening, or 0 to send it in one write. */
  readonly dripMs: number;
  /** Whether the client reads responses. */
  readonly reads: boolean;
  /** Whether the client half-closes after the opening. */
  readonly closes: boolean;
}

/** A request for the domain `interop` with the entry `attacker` = `x`. */
const REQUEST = Buffer.from('0a07696e7465726f70120f0a0d0a0861747461636b6572120178', 'hex');
const MESSAGE = message(REQUEST);

/** About 1 KB that decompresses to nearly the maximum message size. */
const BOMB = message(gzipSync(Buffer.alloc(1_000_000)), 1);

const FIELDS = callFields(SHOULD_RATE_LIMIT);
const BLOCK = encodeHeaders(FIELDS);
const GREETING = [PREFACE, settings()];
const CANCEL = uint32(8);
const SETTING_WINDOW = 4;
const WINDOW_MAX = 0x7fff_ffff;
/** The number of small frames per write. */
const FRAMES_PER_WRITE = 100;
const FRAME_BYTES_MAX = 16_384;

const DEFAULTS = {
  connections: 4,
  opening: GREETING,
  next: null,
  dripMs: 0,
  reads: true,
  closes: false,
} as const satisfies Omit<Attack, 'name'>;

function repeated(bytes: Uint8Array, count = FRAMES_PER_WRITE): () => Uint8Array {
  const all = Buffer.concat(Array.from({ length: count }, () => bytes));
  return () => all;
}

/** Builds each chunk from `count` new streams. */
function onNewStreams(
  make: (id: number) => Uint8Array,
  count = FRAMES_PER_WRITE,
): (i: number) => Uint8Array {
  return (i) =>
    Buffer.concat(Array.from({ length: count }, (_, index) => make(2 * (i * count + index) + 1)));
}

function callOn(id: number, fields: Fields = FIELDS): Buffer {
  return Buffer.concat([headers(id, fields), bodyFrame(id, MESSAGE)]);
}

function calls(count: number): Uint8Array {
  return onNewStreams((id) => callOn(id), count)(0);
}

/** Encodes a literal header field with incremental indexing. */
function literal(value: Uint8Array): Buffer {
  const length = value.length < 127 ? [value.length] : [0x7f, ...varint(value.length - 127)];
  return Buffer.concat([Buffer.from([0x40, 1, 0x61, ...length]), value]);
}

/** The continuation bytes of an HPACK integer (RFC 7541, section 5.1). */
function varint(value: number): number[] {
  return value < 128 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >> 7)];
}

const LARGE = literal(Buffer.alloc(4000, 0x62));
/** A full frame of references to the table's only field, which expands to 60 MB. */
const REFERENCES = Buffer.alloc(FRAME_BYTES_MAX - BLOCK.length, 0xbe);

/** Empties the dynamic table and refills it with distinct fields. */
function thrash(i: number): Buffer {
  const fields = Array.from({ length: 100 }, (_, index) =>
    literal(Buffer.from([0x61 + (index % 26), 0x61 + (i % 26)])),
  );
  return Buffer.concat([Buffer.from([0x20, 0x3f, 0xe1, 0x1f]), BLOCK, ...fields]);
}

export const ATTACKS: readonly Attack[] = [
  {
    ...DEFAULTS,
    name: 'rapid reset',
    next: onNewStreams((id) => Buffer.concat([callOn(id), frame('RST_STREAM', id, 0, CANCEL)])),
  },
  {
    ...DEFAULTS,
    name: 'rapid reset before the message',
    next: onNewStreams((id) =>
      Buffer.concat([headers(id, FIELDS), frame('RST_STREAM', id, 0, CANCEL)]),
    ),
  },
  {
    ...DEFAULTS,
    name: 'endless CONTINUATION',
    opening: [...GREETING, frame('HEADERS', 1, 0, BLOCK)],
    next: repeated(frame('CONTINUATION', 1, 0, [])),
  },
  {
    ...DEFAULTS,
    name: 'HPACK bomb',
    opening: [
      ...GREETING,
      frame('HEADERS', 1, END_HEADERS | END_STREAM, Buffer.concat([BLOCK, LARGE])),
    ],
    next: (i) =>
      frame('HEADERS', 2 * i + 3, END_HEADERS | END_STREAM, Buffer.concat([BLOCK, REFERENCES])),
  },
  {
    ...DEFAULTS,
    name: 'HPACK table thrash',
    next: onNewStreams(
      (id) =>
        Buffer.concat([frame('HEADERS', id, END_HEADERS, thrash(id)), bodyFrame(id, MESSAGE)]),
      10,
    ),
  },
  { ...DEFAULTS, name: 'SETTINGS flood', next: repeated(settings([SETTING_WINDOW, 70_000])) },
  { ...DEFAULTS, name: 'PING flood', next: repeated(frame('PING', 0, 0, Buffer.alloc(8))) },
  {
    ...DEFAULTS,
    name: 'empty DATA flood',
    opening: [...GREETING, headers(1, FIELDS)],
    next: repeated(bodyFrame(1, Buffer.alloc(0), 0)),
  },
  {
    ...DEFAULTS,
    name: 'windows opened a byte at a time',
    opening: [PREFACE, settings([SETTING_WINDOW, 0]), calls(900)],
    next: repeated(windowUpdate(0, 1)),
  },
  {
    ...DEFAULTS,
    name: 'windows opened and closed',
    opening: [PREFACE, settings([SETTING_WINDOW, 0]), calls(900)],
    next: (i) => settings([SETTING_WINDOW, i % 2]),
  },
  {
    ...DEFAULTS,
    name: 'zero-window readers',
    connections: 40,
    opening: [PREFACE, settings([SETTING_WINDOW, 0]), calls(900)],
  },
  {
    ...DEFAULTS,
    name: 'slow writers',
    connections: 300,
    opening: [...GREETING, calls(100)],
    dripMs: 20,
  },
  {
    ...DEFAULTS,
    name: 'silent connections',
    connections: 500,
    opening: [],
  },
  {
    ...DEFAULTS,
    name: 'half-closed connections',
    connections: 200,
    opening: [...GREETING, headers(1, FIELDS)],
    closes: true,
  },
  {
    ...DEFAULTS,
    name: 'oversized frames',
    opening: [...GREETING, Buffer.from([0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1])],
    next: repeated(Buffer.alloc(FRAME_BYTES_MAX), 1),
  },
  {
    ...DEFAULTS,
    name: 'partial messages',
    connections: 60,
    opening: [
      ...GREETING,
      ...Array.from({ length: 16 }, (_, index) => {
        const id = 2 * index + 1;
        const part = message(Buffer.alloc(900_000)).subarray(0, 64_000);
        const frames = [0, 1, 2, 3].map((n) =>
          bodyFrame(id, part.subarray(n * FRAME_BYTES_MAX, (n + 1) * FRAME_BYTES_MAX), 0),
        );
        return Buffer.concat([headers(id, FIELDS), ...frames]);
      }),
    ],
  },
  {
    ...DEFAULTS,
    name: 'gzip bombs',
    next: onNewStreams(
      (id) =>
        Buffer.concat([headers(id, [...FIELDS, ['grpc-encoding', 'gzip']]), bodyFrame(id, BOMB)]),
      50,
    ),
  },
  {
    ...DEFAULTS,
    name: 'a client that never reads',
    opening: [PREFACE, settings([SETTING_WINDOW, WINDOW_MAX]), windowUpdate(0, 0x7ff0_0000)],
    next: onNewStreams((id) => callOn(id)),
    reads: false,
  },
];
