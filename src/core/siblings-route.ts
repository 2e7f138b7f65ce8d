/** What the sender and the receiver of `POST /siblings` must agree on. Replicas exchange their local fallback's hits there. */
export const SIBLINGS_PATH = '/siblings';
export const SIBLING_MESSAGE_BYTES_MAX = 512 * 1024;
