import { assert } from "../lib/assert.ts";
import { isVoter } from "./quorum.ts";
import type { Configuration, Index, NodeId } from "./types.ts";

/** A configuration, and the index of the log entry that holds it. */
interface LoggedConfiguration {
  readonly index: Index;
  readonly configuration: Configuration;
}

/**
 * The configurations that may still be in force: the newest committed one, and all later ones in the log. The node uses
 * the last one as soon as its entry is in the log, committed or not (paper 6). If a new leader replaces that entry, the
 * node uses the configuration before it again.
 */
export class Configurations {
  /** The configurations, oldest first. Only the first one is known to be committed. */
  readonly #stack: LoggedConfiguration[];

  /** `index` is the index of the last applied entry. `configuration` was in force after that entry. */
  constructor(index: Index, configuration: Configuration) {
    this.#stack = [{ index, configuration }];
  }

  get latest(): Configuration {
    return this.#stack[this.#stack.length - 1]!.configuration;
  }

  /** Whether the newest configuration is committed. The next membership change may begin only then (paper 6). */
  get isSettled(): boolean {
    return this.#stack.length === 1;
  }

  /**
   * Returns whether the node is a voter in at least one configuration that may still be in force.
   *
   * Example: a new configuration removes one of two voters, and so far only the removed voter has it in its log. The
   * other voter has an older log and cannot win an election. So the removed one must lead until the configuration is
   * committed (thesis 4.2.2).
   */
  mayLead(id: NodeId): boolean {
    return this.#stack.some(({ configuration }) => isVoter(configuration, id));
  }

  append(index: Index, configuration: Configuration): void {
    assert(index > this.#stack[this.#stack.length - 1]!.index, "configurations follow each other in the log");
    this.#stack.push({ index, configuration });
  }

  /** Drops the configurations of all entries from index `from` on, because the log has dropped these entries. */
  truncate(from: Index): void {
    assert(from > this.#stack[0]!.index, "a committed configuration is never replaced");
    while (this.#stack[this.#stack.length - 1]!.index >= from) this.#stack.pop();
  }

  /** Call when the commit index reaches `index`. Returns true if that committed a new configuration. */
  commitTo(index: Index): boolean {
    if (this.#stack.length === 1) return false;
    let settled = 0;
    while (settled + 1 < this.#stack.length && this.#stack[settled + 1]!.index <= index) settled++;
    this.#stack.splice(0, settled);
    return settled > 0;
  }

  /**
   * Adopts the `configuration` of an installed snapshot that ends at `index`. Configurations after `index` are kept only if
   * `logGoesOn`, which means that the snapshot did not discard the log.
   */
  installSnapshot(index: Index, configuration: Configuration, logGoesOn: boolean): void {
    const later = logGoesOn ? this.#stack.filter((logged) => logged.index > index) : [];
    this.#stack.splice(0, this.#stack.length, { index, configuration }, ...later);
  }
}

/**
 * Returns what is wrong with a change from `from` to `to`, or undefined if it is allowed.
 *
 * Voters change in two steps (paper 6). The first step is a joint configuration, whose `outgoing` list holds the voters
 * from before the change. The second step empties that list. Each step may also change the learners.
 */
export function problemOfChange(from: Configuration, to: Configuration): string | undefined {
  if (to.incoming.length === 0) return "a cluster needs at least one voter";
  if (hasTwice(to.incoming) || hasTwice(to.outgoing) || hasTwice(to.learners)) return "a node is named twice";
  if (to.learners.some((id) => to.incoming.includes(id) || to.outgoing.includes(id)))
    return "a node is a learner or a voter, not both";
  if (from.outgoing.length > 0) {
    if (to.outgoing.length > 0 || !isSame(from.incoming, to.incoming))
      return "a joint configuration is left before the next one begins";
    return undefined;
  }
  const begins = to.outgoing.length > 0 && isSame(from.incoming, to.outgoing);
  const keeps = to.outgoing.length === 0 && isSame(from.incoming, to.incoming);
  return begins || keeps ? undefined : "voters change by way of a joint configuration";
}

function hasTwice(ids: readonly NodeId[]): boolean {
  return new Set(ids).size < ids.length;
}

function isSame(some: readonly NodeId[], others: readonly NodeId[]): boolean {
  return some.length === others.length && some.every((id) => others.includes(id));
}
