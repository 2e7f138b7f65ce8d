/** Maps the OperationErrors that admin API methods throw to Connect error codes. */
import { Code, ConnectError, type Interceptor } from '@connectrpc/connect';
import { OperationError, type OperationErrorCode } from '../../core/operation-error.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import type { ErrorLog } from '../http/http-listener.ts';

const CONNECT_CODES: Readonly<Record<OperationErrorCode, Code>> = {
  invalid: Code.InvalidArgument,
  'not-found': Code.NotFound,
  full: Code.ResourceExhausted,
  conflict: Code.Aborted,
  unsupported: Code.FailedPrecondition,
  unavailable: Code.Unavailable,
};

export function mapErrors(rules: Pick<RuleSource, 'current'>, log: ErrorLog): Interceptor {
  return (next) => async (request) => {
    const wereRulesLoaded = rules.current !== null;
    try {
      return await next(request);
    } catch (error) {
      if (!(error instanceof OperationError)) {
        // Connect reports any other exception to the caller as "internal error" and drops its cause.
        if (!(error instanceof ConnectError)) log(`admin: ${request.method.name} failed`, error);
        throw error;
      }
      // Until the limits files are loaded, "not found" is not final: a retry may find the domain or limit.
      if (error.code === 'not-found' && !wereRulesLoaded) {
        throw new ConnectError('the limits are not loaded yet: retry later', Code.Unavailable);
      }
      throw new ConnectError(error.message, CONNECT_CODES[error.code]);
    }
  };
}

/** Use this for a request that fails before it reaches a method, because `mapErrors` does not see that failure. */
export function createMalformedRequestError(message: string): ConnectError {
  return new ConnectError(message, CONNECT_CODES.invalid);
}
