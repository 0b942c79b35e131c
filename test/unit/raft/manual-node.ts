import { assert } from "../../../src/lib/assert.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import type { RaftState } from "../../../src/raft/raft-options.ts";
import type { NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { Cluster, logOf, type Tuning } from "./cluster.ts";
import { describeMessage } from "./describe.ts";
import { n1, voteReply } from "./messages.ts";

/**
 * Runs n1 of a cluster of three nodes. The test itself sends the messages of n2 and n3. n1 starts with the given log.
 */
export class ManualNode {
  readonly cluster: Cluster;

  constructor(
    terms: readonly number[] = [],
    { term = terms.at(-1) ?? 0, vote = undefined as NodeId | undefined, commit = 0 } = {},
    tuning: Tuning = {},
  ) {
    const beginning = { entries: logOf(...terms), hardState: { term, vote, commit } };
    this.cluster = new Cluster(3, { tuning, isManual: true }, new Map([[n1, beginning]]));
  }

  get raft(): Raft {
    return this.cluster.raft(n1);
  }

  get state(): RaftState {
    return this.raft.getState();
  }

  /** Delivers a message to n1. Returns the messages that n1 sends at once, as text. */
  step(message: RaftMessage): string[] {
    this.cluster.run(n1, (raft) => raft.step(message));
    return this.take();
  }

  /** Returns the messages that n1 has sent since the last call, as text. */
  take(): string[] {
    const lines = this.cluster.network.filter(({ from }) => from === n1).map(describeMessage);
    this.cluster.network = [];
    return lines;
  }

  tick(count: number): string[] {
    this.cluster.tick(n1, count);
    return this.take();
  }

  write(): string[] {
    this.cluster.finishWrite(n1);
    return this.take();
  }

  /** Makes n1 the leader of the next term, with the vote of n2. No follower has acknowledged an entry yet. */
  lead(): this {
    this.tick(10);
    const { term } = this.state;
    this.step(voteReply({ term: term + 1, preVote: true }));
    this.write();
    this.step(voteReply({ term: term + 1 }));
    assert(this.state.role === "leader", "n1 was elected");
    return this;
  }
}
