import type {
  ResponseKind,
  RpcMethodName,
  RpcObserver,
} from '../../../src/protocol/handlers/rpc-observer.ts';

/** An RpcObserver that records every event. */
export class RecordingObserver implements RpcObserver {
  serviceErrors = 0;
  storeErrors = 0;
  tooLarge = 0;
  readonly unknownFields: string[] = [];
  started = 0;
  readonly finished: RpcMethodName[] = [];
  readonly durationsMs: number[] = [];
  readonly internalErrors: unknown[] = [];

  /** The kind of each response, such as `ok` or `ok degraded`. */
  readonly responses: string[] = [];
  jsonResponses = 0;

  responseSent(kind: ResponseKind, isDegraded: boolean): void {
    this.responses.push(isDegraded ? `${kind} degraded` : kind);
  }

  missedDeadlines = 0;

  deadlineMissed(): void {
    this.missedDeadlines += 1;
  }

  jsonFinished(): void {
    this.jsonResponses += 1;
  }

  serviceError(): void {
    this.serviceErrors += 1;
  }

  unknownField(message: string, fieldNumber: number): void {
    this.unknownFields.push(`${message} ${fieldNumber}`);
  }

  requestTooLarge(): void {
    this.tooLarge += 1;
  }

  storeError(): void {
    this.storeErrors += 1;
  }

  requestStarted(): void {
    this.started += 1;
  }

  requestFinished(method: RpcMethodName, durationMs: number): void {
    this.finished.push(method);
    this.durationsMs.push(durationMs);
  }

  internalError(error: unknown): void {
    this.internalErrors.push(error);
  }
}
