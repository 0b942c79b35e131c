import { type Address, formatAddress } from "../../address/address.ts";
import type { Failure } from "../../api/call-reply.ts";
import type { Timer } from "../../env/clock.ts";
import { method } from "../../rpc/method.ts";
import { clientWatchesMax, tooManyWatchesText, type WatchOrder } from "../../wire/history/watch-messages.ts";
import { checkRevision } from "../arguments/given-numbers.ts";
import { timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { attemptTimeoutMs } from "../client-limits.ts";
import { DeadlineTimer } from "../deadline-timer.ts";
import { hasCode, KVError, refusalError, restartAdvice } from "../kv-error.ts";
import { joinFailures } from "../leader/failure-report.ts";
import type { LeaderRequest } from "../leader/leader-call.ts";
import { type DelayCause, onCause } from "./delay-warning.ts";
import { OpenWatch, type Watch, type WatchOwner } from "./open-watch.ts";
import { warnOfTimeoutSignal } from "./timeout-signal.ts";
import {
  type Notice,
  type RefusalKind,
  WatchConnection,
  type WatchConnectionOwner,
} from "./watch-connection.ts";
import { selectionOf, type WatchOptions } from "./watch-options.ts";

/** When all servers have failed, the client pauses this many milliseconds before it tries them again. */
const roundPauseMs = 250;

/** The request that asks the leader for the current revision, which includes every acknowledged write. */
const presentRevision: LeaderRequest<number> = {
  name: "watch",
  method: method.readIndex,
  write: () => {},
  read: (_, { revision }) => revision,
  attemptMs: attemptTimeoutMs,
};

/**
 * All watches of one client. They share a connection to one server, preferably the leader. When that server fails, they
 * move to another server, and each watch resumes where it left off.
 */
export class ClientWatches implements WatchOwner, WatchConnectionOwner {
  readonly #core: ClientCore;
  readonly #watches = new Map<number, OpenWatch>();
  #lastId = 0;
  /** The watches that no server has accepted yet, with their deadlines. */
  readonly #starting = new Map<OpenWatch, number>();
  readonly #deadlines: DeadlineTimer;
  /**
   * The new watches that have no start revision yet, grouped by their timeout in ms. Such a watch starts after the current
   * revision, so the client must first ask the leader for that revision. The client sends one request per group.
   */
  readonly #unplaced = new Map<number, OpenWatch[]>();
  /**
   * The watches that have told the program, through its `onDelay` callback, that a server failure is delaying them. When
   * a server works again, each of them calls `onDelay(undefined)` to report that the delay is over.
   */
  readonly #delayed = new Set<OpenWatch>();
  #connection: WatchConnection | undefined;
  #server = "";
  /** The timer that reconnects after a failure. */
  #pause: Timer | undefined;
  /** The addresses that have failed in this round of reconnecting. In one round, the client tries each server once. */
  readonly #failed = new Map<string, { readonly text: string; readonly refusal: RefusalKind | undefined }>();
  /** The servers that have had no room for a watch, since a server has last answered all watch commands. */
  readonly #full = new Set<string>();
  /** The cause of the outage: its first failure, and later the failures of the last complete round. */
  #cause: DelayCause | undefined;
  #lastFailure: string | undefined;
  #hasWarned = false;

  constructor(core: ClientCore) {
    this.#core = core;
    this.#deadlines = new DeadlineTimer(core.env.clock, () => this.#expire());
  }

  /** Creates and starts a watch. Throws TypeError when an option is not valid. */
  watch(options: WatchOptions): Watch {
    const selection = selectionOf(options);
    const from = checkRevision(options.from);
    const timeoutMs = timeoutOf(options, this.#core.timeoutMs);
    const watch = new OpenWatch(this, ++this.#lastId, selection, { ...options });
    if (this.#core.calls.isClosed) watch.stop(closedError());
    if (this.#watches.size === clientWatchesMax)
      watch.stop(new KVError("refused", "ErrBusy", tooManyWatchesText("client", clientWatchesMax)));
    if (watch.isEnded) return watch;
    this.#watches.set(watch.id, watch);
    if (from === 0) this.#startAtPresent(watch, timeoutMs);
    else this.#start(watch, from, this.#core.env.clock.monotonicMs() + timeoutMs);
    if (from > 0 && this.#core.search.failsFast) this.#endAtClosedPorts(watch, timeoutMs);
    return watch;
  }

  async close(): Promise<void> {
    const closed = this.#connection?.close();
    this.#connection = undefined;
    this.#pause?.cancel();
    this.#deadlines.stop();
    const error = closedError();
    for (const watch of this.#watches.values()) watch.stop(error);
    await closed;
  }

  // ---- called by OpenWatch ----

  order(order: WatchOrder): void {
    this.#connection?.order(order);
  }

  ended(watch: OpenWatch): void {
    this.#watches.delete(watch.id);
    this.#starting.delete(watch);
    this.#delayed.delete(watch);
    this.#tellCause(watch, undefined, true);
    if (this.hasWatches()) return;
    this.#cause = undefined;
    this.#full.clear();
  }

  /** Warns once, because a program may limit its many waits in this way on purpose. */
  timedOut(): void {
    if (!this.#hasWarned) warnOfTimeoutSignal();
    this.#hasWarned = true;
  }

  // ---- called by WatchConnection ----

  hasWatches(): boolean {
    return this.#watches.size > 0;
  }

  notice(notice: Notice): void {
    if (notice.type === "progress") return this.#watches.get(notice.id)?.takeProgress();
    if (notice.type === "end") {
      const { retryable, code, text, oldestRevision } = notice.failure;
      // The server ends a watch when the client's login expires. Treat that as a retryable failure, so that the client
      // reconnects and logs in again. If the server refuses the new login, the method `denied` ends all watches.
      const needsLogin = code === "ErrUnauthenticated" && this.#core.credentials !== undefined;
      const watch = this.#watches.get(notice.id);
      if (
        retryable ||
        needsLogin ||
        (code === "ErrBusy" && watch !== undefined && this.#leavesFullServer(watch))
      )
        return this.failed(`${this.#server}: ${text}`);
      return watch?.finish(new KVError("refused", code, text, oldestRevision));
    }
    for (const id of notice.ids) {
      const watch = this.#watches.get(id);
      if (watch === undefined) continue;
      this.#starting.delete(watch);
      watch.takePage(notice.page);
    }
  }

  /**
   * Whether all watches move, because the server has no room for `refused`. A new watch does not disturb running ones. Each
   * server is left once, so that the watches that fit are served somewhere.
   */
  #leavesFullServer(refused: OpenWatch): boolean {
    const isNew = (watch: OpenWatch): boolean => watch.from === 0 || this.#starting.has(watch);
    if (this.#full.has(this.#server)) return false;
    if (isNew(refused)) for (const watch of this.#watches.values()) if (!isNew(watch)) return false;
    this.#full.add(this.#server);
    this.#connection?.learnMembers();
    return this.#core.search.ends.some(({ address }) => !this.#full.has(formatAddress(address)));
  }

  denied(failure: Failure): void {
    const { code, text } = failure;
    if (code === "ErrUnauthenticated" && this.#core.credentials?.awaitsNewSecret)
      return this.failed(`${this.#server}: ${text}`);
    void this.#connection?.close();
    this.#connection = undefined;
    for (const watch of this.#watches.values()) watch.finish(refusalError(failure));
  }

  works(isSettled: boolean): void {
    this.#failed.clear();
    if (isSettled) this.#full.clear();
    this.#lastFailure = undefined;
    for (const watch of this.#delayed) this.#tellDelay(watch, undefined);
    this.#delayed.clear();
    if (this.#cause === undefined) return;
    this.#cause = undefined;
    for (const watch of this.#watches.values()) this.#tellCause(watch, undefined);
  }

  failed(reason: string, refusal?: RefusalKind): void {
    this.#connection?.learnMembers();
    void this.#connection?.close();
    this.#connection = undefined;
    this.#failed.set(this.#server, { text: reason, refusal });
    this.#lastFailure = reason;
    const isRoundOver = this.#untried() === undefined;
    const round = isRoundOver ? this.#takeRound() : undefined;
    this.#cause = round?.cause ?? this.#cause ?? { reason, isRefusedCertificate: refusal === "certificate" };
    for (const watch of this.#watches.values()) {
      if (round?.goneText !== undefined) watch.finish(new KVError("not-done", "Unreachable", round.goneText));
      else if (watch.from > 0) this.#delay(watch, reason);
    }
    this.#pause = this.#core.env.clock.after(isRoundOver ? roundPauseMs : 0, () => this.#connect());
  }

  /** Ends a round in which all servers have failed. The result has `goneText` if the cluster is replaced. */
  #takeRound(): { readonly cause: DelayCause; readonly goneText: string | undefined } {
    const failures = this.#core.search.expectedEnds.map(({ address }) => {
      const name = formatAddress(address);
      return { name, ...this.#failed.get(name)! };
    });
    this.#failed.clear();
    const isRefusedCertificate = failures.some(({ refusal }) => refusal === "certificate");
    const foreign = failures.filter(({ refusal }) => refusal === "cluster");
    const isGone =
      foreign.length === failures.length || this.#core.cluster.isReplaced(this.#core.env.clock.monotonicMs());
    return {
      cause: { reason: joinFailures(failures), isRefusedCertificate },
      goneText: isGone ? `Cannot watch: ${(foreign[0] ?? failures[0]!).text}; ${restartAdvice}` : undefined,
    };
  }

  #delay(watch: OpenWatch, reason: string): void {
    if (!this.#starting.has(watch) && !this.#delayed.has(watch)) {
      this.#delayed.add(watch);
      this.#tellDelay(watch, reason);
    }
    this.#tellCause(watch, this.#cause);
  }

  #tellCause(watch: OpenWatch, cause: DelayCause | undefined, hasEnded?: true): void {
    const { onDelay, [onCause]: listener } = watch.options;
    if (listener !== undefined) listener(cause, hasEnded);
    else this.#core.delayWarning.set(watch, cause, onDelay !== undefined);
  }

  /**
   * Schedules a call of the watch's `onDelay` callback. A direct call would be unsafe: the callback is application code, and
   * could throw, or close the client in the middle of an operation.
   */
  #tellDelay(watch: OpenWatch, reason: string | undefined): void {
    const { onDelay } = watch.options;
    if (onDelay !== undefined) this.#core.env.clock.soon(() => watch.isEnded || onDelay(reason));
  }

  // ---- starting a watch ----

  /**
   * Asks the leader for the current revision R, and starts the watch at R + 1. Watches share one request if they are created
   * in the same iteration of the event loop and have the same timeout.
   */
  #startAtPresent(watch: OpenWatch, timeoutMs: number): void {
    const watches = this.#unplaced.get(timeoutMs) ?? [];
    if (watches.push(watch) > 1) return;
    this.#unplaced.set(timeoutMs, watches);
    this.#core.env.clock.soon(() => void this.#askForPresent(watches, timeoutMs));
  }

  /**
   * Implements the option `failFast` for a new watch. Sends a test request, and ends `watch` with the error `Unreachable` if
   * no server is listening. Does not end a watch that has started in the meantime.
   */
  #endAtClosedPorts(watch: OpenWatch, timeoutMs: number): void {
    this.#core.calls.call(presentRevision, timeoutMs).catch((error: unknown) => {
      if (hasCode(error, "Unreachable") && this.#starting.has(watch)) watch.finish(error);
    });
  }

  async #askForPresent(watches: readonly OpenWatch[], timeoutMs: number): Promise<void> {
    const { env, calls, delayWarning } = this.#core;
    this.#unplaced.delete(timeoutMs);
    const deadlineMs = env.clock.monotonicMs() + timeoutMs;
    const endWait = delayWarning.awaitFirstRead();
    // The request goes on when its watches have ended, and must then give no warning.
    void Promise.allSettled(watches.map(({ started }) => started)).then(endWait);
    try {
      const { payload: revision } = await calls.call(presentRevision, timeoutMs);
      for (const watch of watches) if (!watch.isEnded) this.#start(watch, revision + 1, deadlineMs);
    } catch (error) {
      for (const watch of watches) watch.finish(error);
    }
    endWait();
  }

  #start(watch: OpenWatch, from: number, deadlineMs: number): void {
    watch.from = from;
    this.#starting.set(watch, deadlineMs);
    this.#deadlines.watch(deadlineMs);
    if (this.#connection !== undefined) watch.reopen();
    else if (this.#pause === undefined) this.#connect();
  }

  #expire(): void {
    const nowMs = this.#core.env.clock.monotonicMs();
    const reason = this.#core.check?.delay ?? this.#lastFailure ?? `${this.#server} did not answer in time`;
    const text = `Cannot watch: ${reason}`;
    for (const [watch, deadlineMs] of this.#starting) {
      if (deadlineMs <= nowMs) watch.finish(new KVError("not-done", "Deadline", text));
      else this.#deadlines.watch(deadlineMs);
    }
  }

  #connect(): void {
    this.#pause = undefined;
    if (!this.hasWatches()) return;
    const address = this.#untried() ?? this.#core.search.current.address;
    this.#server = formatAddress(address);
    this.#connection = new WatchConnection(this.#core, address, this);
    for (const watch of this.#watches.values()) watch.reopen();
    if (this.#delayed.size > 0) this.#connection.probe();
  }

  /** Returns a server that has not failed in this round of reconnecting. Prefers the leader, which gets new events first. */
  #untried(): Address | undefined {
    const { current, ends } = this.#core.search;
    const untried = [current, ...ends].filter(({ address }) => !this.#failed.has(formatAddress(address)));
    return (untried.find(({ address }) => !this.#full.has(formatAddress(address))) ?? untried[0])?.address;
  }
}

function closedError(): KVError {
  return new KVError("not-done", "Closed", "Cannot watch: the client is closed");
}
