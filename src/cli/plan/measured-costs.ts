/** The unit costs of `weir plan`. CPU costs are in µs of one core of the host in docs/reference/performance.md. */
export interface UnitCosts {
  /** Per request, excluding its descriptors. */
  readonly requestUs: number;
  readonly descriptorUs: number;
  /** Added to `descriptorUs` if the counter is in a Redis Cluster. */
  readonly clusterDescriptorUs: number;
  /** A read and a write for each further Envoy connection or Redis server that a batch involves. */
  readonly socketUs: number;
  /** The extra cost of a batch that finds the replica idle, with cold caches. */
  readonly wakeUs: number;
  /** Wake-ups get cheaper as they get more frequent, so that together they use at most this share of the idle time. */
  readonly wakeCoresMax: number;

  readonly redisCallUs: number;
  readonly redisCounterUs: number;
  /** Like `wakeUs` and `wakeCoresMax`, for the calls to one Redis server. */
  readonly redisWakeUs: number;
  readonly redisWakeCoresMax: number;

  /** Resident memory under load, which includes the Node.js executable. */
  readonly replicaBytes: number;
  readonly connectionBytes: number;
  /** The resident memory of an empty Redis server. */
  readonly redisBytes: number;
  readonly counterBytes: number;

  /** Network bytes count both directions, excluding TCP and TLS overhead. */
  readonly requestNetBytes: number;
  readonly descriptorNetBytes: number;
  readonly callNetBytes: number;
  readonly counterNetBytes: number;
}

/** The size of the benchmark's Redis Cluster. */
export const MEASURED_SERVERS_MAX = 3;

/** `npm run bench` prints this table. Each comment names the benchmark row that determines the cost. */
export const MEASURED_COSTS: UnitCosts = {
  requestUs: 5.06, // one-descriptor
  descriptorUs: 3.04, // saturation
  clusterDescriptorUs: 6.9, // cluster-saturation
  socketUs: 53.1, // connections
  wakeUs: 845, // 200
  wakeCoresMax: 0.361, // 2000
  redisCallUs: 80.6, // sequential
  redisCounterUs: 3.24, // saturation
  redisWakeUs: 207, // 200
  redisWakeCoresMax: 0.063, // 2000
  replicaBytes: 143_000_000, // saturation
  connectionBytes: 27_100, // idle
  redisBytes: 12_900_000, // saturation
  counterBytes: 138, // saturation
  requestNetBytes: 160, // one-descriptor
  descriptorNetBytes: 49.5, // saturation
  callNetBytes: 405, // sequential
  counterNetBytes: 46.4, // saturation
};
