import { assert } from "../../../src/lib/assert.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import type { Configuration, EntryId } from "../../../src/raft/types.ts";
import { alwaysMeet } from "./dumb-quorum.ts";

/**
 * Checks that no two disjoint majorities can exist. It looks at all running nodes whose logs hold everything that is
 * committed. Any two configurations in force on these nodes must have only quorums that share a node, and at most one
 * of the configurations may be uncommitted. majority-checker.ts explains why this is the right check, and why it holds.
 */
export class Majorities {
  /** For each pair of configurations, as text, whether their quorums always share a node. */
  readonly #known = new Map<string, boolean>();
  readonly #texts = new WeakMap<Configuration, string>();
  /**
   * The largest number of configurations that were in force at one time. It shows whether a test has seen overlapping
   * changes.
   */
  inForceMax = 0;

  /** `decided` is the newest committed configuration, and `last` is the last committed entry, if there is one. */
  check(cores: Iterable<Raft>, decided: Configuration, last: EntryId | undefined): void {
    const inForce = new Map<string, Configuration>();
    for (const raft of cores) {
      const { configuration } = raft;
      const text = this.#textOf(configuration);
      if (text === "" || inForce.has(text)) continue;
      if (last === undefined || holds(raft, last)) inForce.set(text, configuration);
    }
    this.inForceMax = Math.max(this.inForceMax, inForce.size);
    if (inForce.size < 2) return;
    const all = [...inForce];
    const open = all.filter(([text]) => text !== this.#textOf(decided)).map(([text]) => text);
    assert(open.length <= 1, `one change at a time: ${open.join(" and ")} after ${this.#textOf(decided)}`);
    for (const [one, first] of all)
      for (const [other, second] of all)
        if (one < other)
          assert(this.#meet(one, other, first, second), `no two majorities: ${one} and ${other}`);
  }

  #meet(one: string, other: string, first: Configuration, second: Configuration): boolean {
    const key = `${one} ${other}`;
    let result = this.#known.get(key);
    if (result === undefined) {
      result = alwaysMeet(first, second);
      this.#known.set(key, result);
    }
    return result;
  }

  /** Returns an empty text for a server that does not know the members yet. */
  #textOf(configuration: Configuration): string {
    const known = this.#texts.get(configuration);
    if (known !== undefined) return known;
    const text = describe(configuration);
    this.#texts.set(configuration, text);
    return text;
  }
}

function describe({ incoming, outgoing, learners }: Configuration): string {
  if (incoming.length === 0) return "";
  const list = (ids: readonly string[]) => `(${[...ids].sort().join(" ")})`;
  return `${list(incoming)}${list(outgoing)}${list(learners)}`;
}

/** Whether the log holds this committed entry. Entries that the log has dropped were committed, so they agree. */
function holds(raft: Raft, { index, term }: EntryId): boolean {
  const { firstIndex, last } = raft.getState();
  if (index < firstIndex) return true;
  try {
    return index <= last.index && raft.entries(index, 0)[0]!.term === term;
  } catch (error) {
    // The simulator may have corrupted this log. The error must not reach the other node that is running now.
    if (error instanceof KvraftError && error.code === "CORRUPTION") return false;
    throw error;
  }
}
