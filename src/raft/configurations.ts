import { assert } from "../lib/assert.ts";
import { isVoter } from "./quorum.ts";
import type { Configuration, Index, NodeId } from "./types.ts";

/** A configuration, and the index of the log entry that holds it. */
interface LoggedConfiguration {
  readonly index: Index;
  readonly configuration: Configuration;
}

/**
 * Tracks the cluster's membership: the newest committed configuration, and all uncommitted ones after it in the log. A
 * configuration takes effect as soon as it is appended (paper 6). If a new leader overwrites an uncommitted configuration,
 * the node rolls back to the previous one.
 */
export class Configurations {
  /** The configurations, oldest first. Only the first one is known to be committed. */
  readonly #stack: LoggedConfiguration[];

  /** Starts with `configuration`, the cluster's membership as of the last applied entry. `index` is that entry's index. */
  constructor(index: Index, configuration: Configuration) {
    this.#stack = [{ index, configuration }];
  }

  get latest(): Configuration {
    return this.#stack[this.#stack.length - 1]!.configuration;
  }

  get committed(): Configuration {
    return this.#stack[0]!.configuration;
  }

  /** Whether the newest configuration is committed. The next membership change may begin only then (paper 6). */
  get isSettled(): boolean {
    return this.#stack.length === 1;
  }

  /**
   * Returns whether node `id` may campaign: it must be a voter in the newest committed configuration or in a later one.
   *
   * Example: A and B are the voters, and only A has the log entry that removes A. B cannot win an election, because its log
   * is behind. So A must be allowed to lead until its own removal is committed (thesis 4.2.2).
   */
  mayLead(id: NodeId): boolean {
    return this.#stack.some(({ configuration }) => isVoter(configuration, id));
  }

  append(index: Index, configuration: Configuration): void {
    assert(index > this.#stack[this.#stack.length - 1]!.index, "configurations follow each other in the log");
    this.#stack.push({ index, configuration });
  }

  /** Call when the log is truncated. Forgets the configurations at log index `from` and later. */
  truncate(from: Index): void {
    assert(from > this.#stack[0]!.index, "a committed configuration is never replaced");
    while (this.#stack[this.#stack.length - 1]!.index >= from) this.#stack.pop();
  }

  /** Called when the commit index reaches `index`. Returns true if this commits a new configuration. */
  commitTo(index: Index): boolean {
    if (this.#stack.length === 1) return false;
    let settled = 0;
    while (settled + 1 < this.#stack.length && this.#stack[settled + 1]!.index <= index) settled++;
    this.#stack.splice(0, settled);
    return settled > 0;
  }

  /**
   * Adopts the `configuration` of an installed snapshot that ends at `index`. If the node has kept its log (`logGoesOn`),
   * the configurations after `index` stay. Otherwise they are dropped.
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
