/** What the sender and the receiver of `POST /siblings` must agree on. Replicas exchange their local fallback's hits there. */
export const SIBLINGS_PATH = '/siblings';
export const SIBLING_MESSAGE_BYTES_MAX = 512 * 1024;

/** `declined` is for a genuine handover that the receiver has not taken, which the sender may then give to another. */
export type SiblingReply = 'accepted' | 'declined' | 'refused';
