import type { Reply } from "../../api/call-reply.ts";
import type { Clock } from "../../env/clock.ts";
import { Scope } from "../../env/tasks/scope.ts";
import { type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { encodeRequestHead, mayForward } from "../../rpc/request.ts";
import type { SessionStamp } from "../../wire/command-head.ts";
import { attemptTimeoutMs, lastMomentMs, noneAsked } from "../client-limits.ts";
import { type KVError, refusalError, unchanged } from "../kv-error.ts";
import type { LeaderSearch } from "../leader/leader-search.ts";
import { encodeChange } from "./change.ts";
import { type QueuedWrite, type Sender, WriteAttempt } from "./write-attempt.ts";
import { answer, fail, giveUp, mayBeApplied, newWrite, type WriteRequest } from "./write-queue.ts";

/** The servers keep only the result of a number. If that cannot be this request's, the number was used for another. */
export function reusedNumber(name: string): KVError {
  const why = "its number in Kvraft-Session was used for another kind of request; use a new session";
  return unchanged("refused", "ErrKeyReused", name, why);
}

/**
 * A write in the session of a client of the HTTP API. That client may repeat it at other members, so unlike `WriteQueue`,
 * this class never changes the stamp. It repeats the write until the servers answer, or its time has passed.
 */
export class StampedWrite implements Sender {
  readonly clock: Clock;
  readonly #search: LeaderSearch;
  readonly #scope: Scope;
  readonly #write: QueuedWrite;
  readonly #stamp: SessionStamp;
  #lastFailure = noneAsked;
  /** Whether the servers have answered with a result that this request cannot have. */
  #isReused = false;

  /** `client` closes with the client. */
  constructor(client: Scope, search: LeaderSearch, asked: WriteRequest, stamp: SessionStamp) {
    const { name, bornMs, sequence } = stamp;
    this.clock = client.clock;
    this.#search = search;
    this.#stamp = stamp;
    const read: WriteRequest["read"] = (payload, head) => {
      try {
        return asked.read(payload, head);
      } catch (error) {
        this.#isReused = error instanceof DecodeError;
        throw error;
      }
    };
    this.#write = newWrite({ ...asked, read }, this.clock.monotonicMs() + asked.timeoutMs);
    this.#write.session = { name, bornMs, nextSequence: sequence + 1, usedAtMs: 0 };
    this.#write.isListed = true;
    this.#scope = new Scope(this.clock);
    this.#scope.onClose(() => {
      this.#write.isListed = false;
    });
    this.#scope.after(asked.timeoutMs, () => this.end("Deadline", this.#search.report ?? this.#lastFailure));
    if (client.isClosed) this.end("Closed", "the client is closed");
    else {
      this.#scope.onClose(client.onClose(() => this.end("Closed", "the client was closed")).cancel);
      this.#attempt();
    }
  }

  /** Rejects the write, unless it has its answer. */
  end(code: string, why: string): void {
    if (this.#scope.isClosed) return;
    this.#scope.close();
    giveUp(this.#write, code, why);
  }

  encode(body: ByteWriter, { timeoutMs }: WriteAttempt): void {
    encodeRequestHead(body, timeoutMs, this.#search.isDetour ? mayForward : 0);
    encodeChange(body, this.#write.change, this.#stamp);
  }

  settled(attempt: WriteAttempt, reply: Reply<unknown>): void {
    const write = this.#write;
    if (this.#scope.isClosed) return;
    if (reply.kind === "answer") {
      this.#scope.close();
      this.#search.found(attempt.end);
      return answer(write, reply);
    }
    if (this.#isReused) {
      this.#scope.close();
      return fail(write, reusedNumber(write.name));
    }
    if (attempt.wasEncoded && !reply.mayBeProposed) write.openAttempts--;
    // The session has one write in flight, so no missing number is on its way.
    if (reply.retryable && reply.code !== "ErrOutOfOrder") {
      if (!reply.isLate || attempt.timeoutMs > lastMomentMs) this.#lastFailure = reply.text;
      const waitMs = this.#search.failed(attempt.end, reply, attempt.timeoutMs, this.clock.monotonicMs());
      this.#scope.after(waitMs, () => this.#attempt());
    } else if (mayBeApplied(write)) this.end(reply.code, reply.text);
    else {
      this.#scope.close();
      fail(write, refusalError(reply));
    }
  }

  #attempt(): void {
    const [write, end] = [this.#write, this.#search.current];
    const timeoutMs = Math.max(1, Math.min(attemptTimeoutMs, write.deadlineMs - this.clock.monotonicMs()));
    end.request(new WriteAttempt(this, write, { session: write.session!, end, round: 0, timeoutMs }));
  }
}
