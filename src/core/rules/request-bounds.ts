/** Size limits for a request. A request that exceeds one is invalid. */
export interface RequestBounds {
  /** REQUEST_DOMAIN_BYTES_MAX */
  readonly domainBytesMax: number;
  /** REQUEST_DESCRIPTORS_MAX. Envoy sends one descriptor for each `rate_limits` item of a route. */
  readonly descriptorsMax: number;
  /** REQUEST_ENTRIES_MAX, per descriptor. Envoy sends one entry for each action of a `rate_limits` item. */
  readonly entriesMax: number;
  /** REQUEST_KEY_BYTES_MAX */
  readonly keyBytesMax: number;
  /**
   * REQUEST_MESSAGE_BYTES_MAX: the gRPC message or the body of POST /json. The default fits 10 descriptors that each
   * repeat Envoy's full 60 KiB of headers. A larger maximum would only let a hostile caller use more memory.
   */
  readonly messageBytesMax: number;
}
