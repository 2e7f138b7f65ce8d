/**
 * An OperationError reports that an operator's request failed. `src/admin/api/errors.ts` maps its codes to Connect
 * (gRPC) status codes.
 */
import { getErrorMessage } from './error-text.ts';

export type OperationErrorCode =
  | 'invalid'
  /** The request names a domain, limit or override that does not exist. */
  | 'not-found'
  /** The operation would exceed a maximum size or number. */
  | 'full'
  /** A concurrent change interfered, so a retry may succeed. */
  | 'conflict'
  /** The replica is not configured for the operation. */
  | 'unsupported'
  /** Redis or a worker failed. For a change, the message says whether it may have been applied. */
  | 'unavailable';

/** The message is shown to the operator. */
export class OperationError extends Error {
  readonly code: OperationErrorCode;

  constructor(code: OperationErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

export function createInvalidError(message: string): OperationError {
  return new OperationError('invalid', message);
}

export function createNotFoundError(message: string): OperationError {
  return new OperationError('not-found', message);
}

/** A `catch` handler for calls to Redis or a worker. An error that already has a code keeps it. */
export function rethrowAsUnavailable(cause: unknown): never {
  if (cause instanceof OperationError) throw cause;
  throw new OperationError('unavailable', getErrorMessage(cause), { cause });
}

/** A `catch` handler that turns a `not-found` error into an empty list, and rethrows other errors. */
export function ignoreNotFound(error: unknown): never[] {
  if (error instanceof OperationError && error.code === 'not-found') return [];
  throw error;
}

export function createPageTokenError(): Error {
  return createInvalidError('pageToken: invalid token; use nextPageToken of the previous response');
}
