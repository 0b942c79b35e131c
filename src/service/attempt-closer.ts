import { clusterCalls } from "../api/calls/cluster.ts";
import type { Replica } from "../replica/replica.ts";
import { closedAttemptsLevel } from "../wire/feature-level.ts";
import { type AttemptClosing, type AttemptId, isOver } from "./attempt-outcome.ts";

export type CloserSources = Pick<Replica, "driver" | "levelRaiser" | "machine" | "peers" | "raft">;

/** A question that takes longer is asked again. */
const askMsMax = 2000;

/** Asks the leader to close this member's attempts that will get no reply. */
export class AttemptCloser {
  readonly #replica: CloserSources;
  /** The newest attempt that will get no reply. */
  #unanswered: AttemptId = { number: 0, term: 0 };
  #isAsking = false;
  #closing: AttemptClosing | undefined;

  constructor(replica: CloserSources) {
    this.#replica = replica;
  }

  /** The last answer of a leader. */
  get closing(): AttemptClosing | undefined {
    return this.#closing;
  }

  lostReply({ number, term }: AttemptId): void {
    if (number <= this.#unanswered.number) return;
    this.#unanswered = { number, term };
    this.#replica.driver.schedule();
  }

  /** Call this while attempts are open. `oldestNumber` is that of the first one. */
  advance(oldestNumber: number): void {
    const [{ number }, closing] = [this.#unanswered, this.#closing];
    if (this.#isAsking || number < oldestNumber || number === closing?.number) return;
    // A new closing names a later index. Under load, this member might never reach the index of the newest one.
    if (closing === undefined || isOver(closing, this.#replica.driver.applied, closing))
      this.#ask(this.#unanswered);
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
      this.#closing = { number, term, index: reply.payload };
      driver.schedule();
    });
  }
}
