/**
 * Carries the writes that have no session through a change of the leader, and applies each at most once.
 *
 * Each attempt gets a tag (command-tag.ts) with this member's term, and a leader appends it only in that term. The terms
 * in a log never fall. So this member, which applies the log anyway, learns the outcome without the leader's reply:
 *
 * - If it meets the tag, the write is done, and the result is at hand, however large it is.
 * - If it applies an entry of a later term first, the attempt can never be committed, and the write is sent again.
 * - If the connection to the leader is lost and the term goes on, the member asks the leader to close the attempt. The
 *   leader refuses it from then on, and answers with its last index. If the member applies that index without meeting the
 *   tag, the write is sent again, too.
 *
 * attempt-outcome.ts proves both rules. Nothing else allows a second attempt, except a refusal, so at most one attempt of a
 * write can be committed. The outcome stays unknown if none of this happens in time, or if a snapshot has replaced entries
 * that may have held the tag. After a restart, the member has another origin, and has forgotten its writes.
 */

import type { Result } from "../kv/result.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { Entry, Index, Term } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import { commandFacts, type KeyCommand } from "../wire/command-facts.ts";
import { attemptOfTag, originOfBoot, withTag } from "../wire/command-tag.ts";
import { tagLevel } from "../wire/feature-level.ts";
import type { Status } from "../wire/result-status.ts";
import type { Login } from "../wire/users/login.ts";
import { AttemptCloser, type CloserSources } from "./attempt-closer.ts";
import { isHidden, isOver } from "./attempt-outcome.ts";
import type { Caller, ClientConnection, RefusalFacts } from "./caller.ts";
import type { WriteProcessor } from "./write-processor.ts";

type Sources = Pick<Replica, "boots" | "clock"> & CloserSources;

/** A write waits at most this long for an election, and for the writes before it. This member may be far behind. */
const holdMsMax = 1000;
/** A write with less time is not held, because a hold ends only at a tick. */
const heldTimeoutMsMin = 300;

interface Write {
  readonly caller: Caller;
  readonly command: KeyCommand;
  /** The encoded command, without a tag. */
  readonly bytes: Bytes;
  readonly deadlineMs: number;
  readonly heldUntilMs: number;
}

export class TaggedWrites {
  readonly #replica: Sources;
  readonly #writes: WriteProcessor;
  readonly #closer: AttemptCloser;
  #origin: Bytes | undefined;
  /** The attempts whose outcome is open, by their numbers, in the order in which they were sent. */
  readonly #sent = new Map<number, TaggedAttempt>();
  /** No attempt in `#sent` has an earlier term. */
  #oldestTerm: Term = 0;
  #lastNumber = 0;
  /** The writes that wait for a leader, or for the outcome of the last leader's writes, which they must not overtake. */
  #held: Write[] = [];
  #isStopped = false;

  constructor(replica: Sources, writes: WriteProcessor) {
    this.#replica = replica;
    this.#writes = writes;
    this.#closer = new AttemptCloser(replica);
  }

  accepts({ type, session }: KeyCommand): boolean {
    if (session !== undefined || this.#isStopped) return false;
    return commandFacts[type].isTagged && this.#replica.machine.featureLevel >= tagLevel;
  }

  /** `command` and `bytes` must not point into a receive buffer. */
  propose(caller: Caller, command: KeyCommand, bytes: Bytes): void {
    const [nowMs, { remainingMs }] = [this.#replica.clock.monotonicMs(), caller];
    const heldUntilMs = nowMs + Math.min(holdMsMax, remainingMs / 3);
    const write = { caller, command, bytes, deadlineMs: nowMs + remainingMs, heldUntilMs };
    if (remainingMs >= heldTimeoutMsMin && (this.#held.length > 0 || this.#isChanging))
      this.#held.push(write);
    else this.#send(write, remainingMs);
  }

  applied({ data }: Entry, result: Result): void {
    if (this.#sent.size === 0) return;
    const number = attemptOfTag(data, this.#origin!);
    const attempt = number === undefined ? undefined : this.#sent.get(number);
    attempt?.applied(() => this.#writes.answer(attempt, result));
  }

  iterationEnds(): void {
    const oldest = this.#oldest;
    if (oldest !== undefined) {
      this.#oldestTerm = oldest.term;
      this.#closer.advance(oldest.number);
      if (this.#isOver(oldest)) this.#takeLost();
    }
    if (this.#held.length > 0 && !this.#isChanging) this.#release(Infinity);
  }

  tick(nowMs: number): void {
    for (const attempt of this.#sent.values()) attempt.expire(nowMs);
    if (this.#held.length > 0) this.#release(nowMs);
  }

  /** Call this when the member applies no more entries. */
  stop(): void {
    this.#isStopped = true;
    for (const attempt of this.#sent.values()) attempt.stopWaiting();
    for (const { caller } of this.#held.splice(0)) caller.refused("ErrWrongLeader", "This node stops");
  }

  get #oldest(): TaggedAttempt | undefined {
    return this.#sent.size === 0 ? undefined : this.#sent.values().next().value;
  }

  #isOver(attempt: TaggedAttempt): boolean {
    return isOver(attempt, this.#replica.driver.applied, this.#closer.closing);
  }

  get #isChanging(): boolean {
    const { raft } = this.#replica;
    return raft.leader === undefined || (this.#sent.size > 0 && this.#oldestTerm < raft.term);
  }

  #send(write: Write, remainingMs: number): void {
    const { raft, driver, boots, clock } = this.#replica;
    this.#origin ??= originOfBoot(boots.start.boot.id);
    const [number, { term }] = [++this.#lastNumber, raft];
    const attempt = new TaggedAttempt(
      this.#sent,
      this.#closer,
      clock,
      write,
      number,
      term,
      driver.applier.appliedIndex,
      remainingMs,
    );
    if (this.#sent.size === 0) this.#oldestTerm = term;
    this.#sent.set(number, attempt);
    const tagged = withTag(write.bytes, this.#origin, number, term);
    this.#writes.propose(attempt, write.command, tagged, tagged);
  }

  /** Holds the writes whose attempts are over without an entry, ahead of those that have arrived since. */
  #takeLost(): void {
    const { applier } = this.#replica.driver;
    const lost: Write[] = [];
    for (const attempt of this.#sent.values()) {
      this.#oldestTerm = attempt.term;
      if (!this.#isOver(attempt)) break;
      if (attempt.answerFromLog()) continue;
      this.#sent.delete(attempt.number);
      if (!isHidden(attempt, applier.snapshotIndex)) lost.push(attempt.write);
      else
        attempt.write.caller.unknown(
          "The leader has not answered, and a snapshot hides the outcome of the command",
        );
    }
    this.#held = [...lost, ...this.#held];
  }

  /** Sends the held writes whose hold ends by `untilMs`. */
  #release(untilMs: number): void {
    const [held, nowMs] = [this.#held, this.#replica.clock.monotonicMs()];
    this.#held = [];
    for (const write of held) {
      const remainingMs = Math.floor(write.deadlineMs - nowMs);
      if (write.heldUntilMs > untilMs) this.#held.push(write);
      else if (remainingMs > 0 && write.caller.isGone !== true) this.#send(write, remainingMs);
      else write.caller.refused("ErrWrongLeader", "No leader has accepted the command in time");
    }
  }
}

/** One attempt of a write. The first outcome counts, whether it comes from the leader or from the log. */
class TaggedAttempt implements Caller {
  readonly source: ClientConnection;
  readonly login: Login | undefined;
  readonly mayForward: boolean;
  readonly remainingMs: number;
  readonly write: Write;
  readonly number: number;
  readonly term: Term;
  /** The attempt's entry, if there is one, has a higher index. */
  readonly appliedIndex: Index;
  readonly #sent: Map<number, TaggedAttempt>;
  readonly #closer: AttemptCloser;
  readonly #clock: Replica["clock"];
  /** Why no reply will come. Then only the log can tell the outcome. */
  #problem: string | undefined;
  #waitsForLog = true;
  #fromLog: { readonly answer: () => void; readonly atMs: number } | undefined;

  constructor(
    sent: Map<number, TaggedAttempt>,
    closer: AttemptCloser,
    clock: Replica["clock"],
    write: Write,
    number: number,
    term: Term,
    appliedIndex: Index,
    remainingMs: number,
  ) {
    this.source = write.caller.source;
    this.login = write.caller.login;
    this.mayForward = write.caller.mayForward;
    this.remainingMs = remainingMs;
    this.write = write;
    this.number = number;
    this.term = term;
    this.appliedIndex = appliedIndex;
    this.#sent = sent;
    this.#closer = closer;
    this.#clock = clock;
  }

  get isGone(): boolean {
    return this.write.caller.isGone === true || !this.#sent.has(this.number);
  }

  done(result: Result): void {
    this.#end()?.done(result);
  }

  refused(status: Status, text: string, facts?: RefusalFacts): void {
    this.#end()?.refused(status, text, facts);
  }

  unknown(text: string): void {
    this.#problem = text;
    this.expire(this.#clock.monotonicMs());
    if (this.#sent.has(this.number)) this.#closer.lostReply(this);
  }

  /**
   * The leader's reply still gets some time, because the leader may apply the entry later than this member. Its answer to
   * the client's next renewal would then have an older revision than the write.
   */
  applied(answer: () => void): void {
    const nowMs = this.#clock.monotonicMs();
    this.#fromLog = { answer, atMs: nowMs + Math.min(holdMsMax, (this.write.deadlineMs - nowMs) / 3) };
    this.expire(nowMs);
  }

  /** Returns false if this member has not applied the attempt's entry. */
  answerFromLog(): boolean {
    this.#fromLog?.answer();
    return this.#fromLog !== undefined;
  }

  stopWaiting(): void {
    if (this.answerFromLog()) return;
    this.#waitsForLog = false;
    this.expire(0);
  }

  expire(nowMs: number): void {
    if (this.#fromLog !== undefined) {
      if (this.#problem !== undefined || nowMs >= this.#fromLog.atMs) this.#fromLog.answer();
      return;
    }
    if (this.#problem === undefined || (this.#waitsForLog && nowMs < this.write.deadlineMs)) return;
    this.#end()?.unknown(this.#problem);
  }

  #end(): Caller | undefined {
    return this.#sent.delete(this.number) ? this.write.caller : undefined;
  }
}
