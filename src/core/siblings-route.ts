/** What the sender and the receiver of `POST /siblings` must agree on. Replicas exchange their local fallback's hits there. */
export const SIBLINGS_PATH = '/siblings';
export const SIBLING_MESSAGE_BYTES_MAX = 512 * 1024;
/** A witness adds this header to its 204. 0.17.0 accepts a question like any greeting, and is never a witness. */
export const WITNESS_HEADER = 'x-weir-witness';

/**
 * `witnessed` accepts a question, and says that Redis works for the receiver. `declined` is for a genuine handover that
 * the receiver has not taken, which the sender may then give to another.
 */
export type SiblingReply = 'accepted' | 'witnessed' | 'declined' | 'refused';

/**
 * How far a new process has come in joining its siblings.
 *
 * - `unlisted`: the latest heartbeat has failed, or none has ended.
 * - `listed`: the process knows its siblings, which may not know it yet.
 * - `joined`: the siblings have had a heartbeat interval to find the process. This state is final.
 */
export type Membership = 'unlisted' | 'listed' | 'joined';
