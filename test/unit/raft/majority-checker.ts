import { assert } from "../../../src/lib/assert.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import type { Configuration, Entry, NodeId } from "../../../src/raft/types.ts";
import type { Node } from "./cluster.ts";
import { decodeConfiguration } from "./configuration-text.ts";
import { Majorities } from "./majorities.ts";

/**
 * Checks that no two disjoint majorities can exist. After each step it looks at all running nodes whose logs hold
 * everything that is committed:
 *
 * 1. Any two configurations in force on these nodes have only quorums that share a node. So no two leaders can both
 *    commit.
 * 2. At most one of these configurations is uncommitted, because a change begins only when the last one is committed.
 *
 * **Why nodes with shorter logs do not matter.** Let D be a committed entry that is missing on node N. Then N can
 * neither commit an entry nor win an election, so its configuration may be as old as it likes. The reason: the leader
 * that committed D had the configuration C in force, and D is on the disks of a quorum of C, with a later term than N's
 * last entry. Each change shares a node with the one before it (rule 1, at the moment when both were in force). By
 * induction the quorum that holds D shares a node with every quorum of N's configuration. That node has reached the
 * later term. It does not vote for a log without D, and it acknowledges nothing to an older leader.
 *
 * **Why the rules hold.** Let X and Y be two uncommitted configurations in force on two such nodes, proposed by the
 * leaders of the terms T and U. Each leader had committed an entry of its own term before its proposal, so both logs
 * hold both of these entries. Terms never fall within a log, and X comes after the entry of term U, so T >= U. In the
 * same way U >= T. A leader proposes one change at a time, so X is Y. Thus only the newest committed configuration and
 * one successor remain. The successor is either the joint configuration that begins a change, or one half of the joint
 * configuration before it. In both cases all quorums share a node.
 */
export class MajorityChecker {
  readonly #nodes: ReadonlyMap<NodeId, Node>;
  readonly #majorities = new Majorities();
  #decided: Configuration | undefined;

  constructor(nodes: ReadonlyMap<NodeId, Node>) {
    this.#nodes = nodes;
  }

  /** The newest committed configuration, or undefined while the first one was never changed. */
  get decided(): Configuration | undefined {
    return this.#decided;
  }

  decide(entry: Entry): void {
    if (entry.kind === "config") this.#decided = decodeConfiguration(entry.data);
  }

  /** `last` is the last committed entry, or undefined when there is none. */
  check(last: Entry | undefined): void {
    let decided = this.#decided;
    const cores: Raft[] = [];
    for (const { raft, founding } of this.#nodes.values()) {
      if (decided === undefined && founding.incoming.length > 0) decided = founding;
      if (raft !== undefined) cores.push(raft);
    }
    assert(decided !== undefined, "the cluster has a first configuration");
    this.#majorities.check(cores, decided, last);
  }
}
