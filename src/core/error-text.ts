/** The result of a parser or decoder that rejects its input. Test for it with `'problem' in result`. */
export interface Invalid {
  /** What is wrong with the input, as a message for the user. */
  readonly problem: string;
}

/** Returns the message of a thrown value, which need not be an Error. */
export function getErrorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function getErrorStack(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
