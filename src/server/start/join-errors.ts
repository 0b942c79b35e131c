/** Why the last request to each server has not succeeded. */
export class JoinErrors {
  /** By address, the newest last. */
  readonly #all = new Map<string, { readonly line: string; readonly isAnswer: boolean }>();

  /** The error to show, or "": the newest refusal by a server, or else the newest connection failure, which says less. */
  get main(): string {
    const all = [...this.#all.values()];
    return (all.findLast(({ isAnswer }) => isAnswer) ?? all.at(-1))?.line ?? "";
  }

  /** Records the error of a request to `address`. Returns whether it differs from the last error for that address. */
  note(address: string, line: string, isAnswer: boolean): boolean {
    const isKnown = this.#all.get(address)?.line === line;
    this.#all.delete(address);
    this.#all.set(address, { line, isAnswer });
    return !isKnown;
  }
}
