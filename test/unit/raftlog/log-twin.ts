import type { Entry, Index, Term } from "../../../src/raft/types.ts";
import type { Persister, SavedState } from "../../../src/raftlog/persister.ts";
import { state } from "./log-fixture.ts";

/** The content of one save. */
export type Step = Partial<SavedState>;

/** A simple model of a log: its entries in an array, the term before them, and the hard state. */
export class Twin {
  firstIndex: Index = 1;
  previousTerm: Term = 0;
  entries: Entry[] = [];
  hardState = state(0);

  get lastIndex(): Index {
    return this.firstIndex + this.entries.length - 1;
  }

  term(index: Index): Term | undefined {
    return index === this.firstIndex - 1 ? this.previousTerm : this.entries[index - this.firstIndex]?.term;
  }

  apply({ hardState, entries = [], start }: Step): void {
    this.hardState = hardState ?? this.hardState;
    if (start !== undefined) {
      this.firstIndex = start.index + 1;
      this.previousTerm = start.term;
      this.entries = [];
      this.hardState = { ...this.hardState, commit: Math.max(this.hardState.commit, start.index) };
    }
    if (entries.length === 0) return;
    this.entries.length = entries[0]!.index - this.firstIndex;
    this.entries.push(...entries);
  }

  /** Removes the entries before `firstIndex`, as a compaction does. */
  dropTo(firstIndex: Index): void {
    this.previousTerm = this.term(firstIndex - 1)!;
    this.entries = this.entries.slice(firstIndex - this.firstIndex);
    this.firstIndex = firstIndex;
  }

  copy(): Twin {
    const twin = new Twin();
    twin.firstIndex = this.firstIndex;
    twin.previousTerm = this.previousTerm;
    twin.entries = [...this.entries];
    twin.hardState = this.hardState;
    return twin;
  }

  /** Returns whether all methods of the log show the same content as this model. */
  holds(log: Persister): boolean {
    const configurations = this.entries.filter(({ kind }) => kind === "config").map(({ index }) => index);
    const { firstIndex, lastIndex, hardState } = this;
    return (
      Bun.deepEquals(log.readRaftState(), { hardState, firstIndex, lastIndex }) &&
      Bun.deepEquals(log.configurations, configurations) &&
      this.#hasEntriesOf(log)
    );
  }

  #hasEntriesOf(log: Persister): boolean {
    const { firstIndex, lastIndex, entries } = this;
    if (log.firstIndex !== firstIndex || log.lastIndex !== lastIndex) return false;
    for (let index = firstIndex - 1; index <= lastIndex + 1; index++)
      if (log.term(index) !== this.term(index)) return false;
    const found = log.slice(firstIndex, lastIndex + 1, Number.MAX_SAFE_INTEGER);
    return found.length === entries.length && found.every((one, at) => isSameEntry(one, entries[at]!));
  }

  /** Returns everything that an interrupted save may leave: nothing, or any number of its first entries. */
  *partsOf(step: Step): Generator<Twin> {
    const list = step.entries ?? [];
    for (let count = Math.min(1, list.length); count <= list.length; count++) {
      const part = this.copy();
      const last = list[count - 1]?.index ?? 0;
      let { hardState } = step;
      if (hardState !== undefined && count < list.length)
        hardState = { ...hardState, commit: Math.min(hardState.commit, last) };
      part.apply({ ...step, hardState, entries: list.slice(0, count) });
      yield part;
    }
    yield this.copy();
  }
}

function isSameEntry(a: Entry, b: Entry): boolean {
  return (
    a.index === b.index && a.term === b.term && a.kind === b.kind && Buffer.compare(a.data, b.data) === 0
  );
}
