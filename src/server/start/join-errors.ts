/** Why the last request to each server has not succeeded. */
export class JoinErrors {
  /** By address, the newest last. */
  readonly #all = new Map<string, { readonly line: string; readonly isAnswer: boolean }>();

  /** An answer says more than a server that is out of reach. Empty if there is no error. */
  get main(): string {
    const all = [...this.#all.values()];
    return (all.findLast(({ isAnswer }) => isAnswer) ?? all.at(-1))?.line ?? "";
  }

  /** Returns whether this is news. */
  note(address: string, line: string, isAnswer: boolean): boolean {
    const isKnown = this.#all.get(address)?.line === line;
    this.#all.delete(address);
    this.#all.set(address, { line, isAnswer });
    return !isKnown;
  }
}
