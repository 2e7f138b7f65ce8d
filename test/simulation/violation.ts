/** Ends a run when an invariant is violated. */
export class Violation extends Error {
  override readonly name = 'Violation';
  readonly invariant: string;

  constructor(invariant: string, detail: string) {
    super(`${invariant}: ${detail}`);
    this.invariant = invariant;
  }
}

export function violated(invariant: string, detail: string): never {
  throw new Violation(invariant, detail);
}
