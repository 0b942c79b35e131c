import { clusterCalls } from "../api/calls/cluster.ts";
import type { Index, Term } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import { closedAttemptsLevel } from "../wire/feature-level.ts";

export type CloserSources = Pick<Replica, "driver" | "levelRaiser" | "machine" | "peers" | "raft">;

/** A question that takes longer is asked again. */
const askMsMax = 2000;

interface AttemptId {
  readonly number: number;
  readonly term: Term;
}

/** Asks the leader to close this member's attempts that will get no reply, and says when that has taken effect. */
export class AttemptCloser {
  readonly #replica: CloserSources;
  /** The newest attempt that will get no reply. */
  #unanswered: AttemptId = { number: 0, term: 0 };
  #isAsking = false;
  /** The leader's answer, until this member has applied its index. */
  #answer: (AttemptId & { readonly index: Index }) | undefined;
  #closedNumber = 0;

  constructor(replica: CloserSources) {
    this.#replica = replica;
  }

  /** An attempt up to this number that this member has not applied can never be committed. */
  get closedNumber(): number {
    return this.#closedNumber;
  }

  lostReply({ number, term }: AttemptId): void {
    if (number <= this.#unanswered.number) return;
    this.#unanswered = { number, term };
    this.#replica.driver.schedule();
  }

  /** Call this while attempts are open. `oldestNumber` is that of the first one. */
  advance(oldestNumber: number): void {
    const { applied } = this.#replica.driver;
    const answer = this.#answer;
    if (answer !== undefined) {
      if (applied.index < answer.index && applied.term <= answer.term) return;
      [this.#closedNumber, this.#answer] = [answer.number, undefined];
    }
    const { number } = this.#unanswered;
    if (!this.#isAsking && number >= oldestNumber && number > this.#closedNumber) this.#ask(this.#unanswered);
  }

  #ask({ number, term }: AttemptId): void {
    const { raft, machine, levelRaiser, peers, driver } = this.#replica;
    const { leader } = raft;
    if (leader === undefined || raft.isLeader || raft.term !== term) return;
    // An older leader would close the connection.
    if (Math.max(machine.featureLevel, levelRaiser.supportedBy(leader) ?? 0) < closedAttemptsLevel) return;
    this.#isAsking = true;
    void peers.ask(leader, clusterCalls.closeAttempts, { term, attempt: number }, askMsMax).then((reply) => {
      this.#isAsking = false;
      if (reply.kind === "failure") return;
      this.#answer = { number, term, index: reply.payload };
      driver.schedule();
    });
  }
}
