import type { Clock } from "../../env/clock.ts";
import { warn } from "../../env/warn.ts";
import { messageOf } from "../../lib/error.ts";
import { DeadlineTimer } from "../deadline-timer.ts";

/** Longer than an election or a restart, which need no warning. */
const silentDelayMsMax = 30_000;
/** A first read that takes long, although no request of the client has failed, is looked at again after this time. */
const recheckMs = 5_000;

/** Why a watch, a cache or an observer cannot follow the cluster at present. */
export interface DelayCause {
  readonly reason: string;
  /** Whether one side refuses the certificate of the other. Waiting does not fix that. */
  readonly isRefusedCertificate: boolean;
}

/** Gets the cause after each failed attempt to follow, and undefined when changes flow again or the follower `hasEnded`. */
export type CauseListener = (cause: DelayCause | undefined, hasEnded?: true) => void;

/** An option of watches and observers that only kvraft uses. Its listener takes the place of the warning. */
export const onCause: unique symbol = Symbol("onCause");

export interface CauseOption {
  readonly [onCause]?: CauseListener;
}

/** What the search for the leader knows of the servers. */
interface Servers {
  readonly lastFailure: string | undefined;
  readonly tlsProblems: readonly string[];
}

/** The cause of a delay in which a call has failed with `error`. */
export function errorCause(error: unknown, search: Pick<Servers, "tlsProblems">): DelayCause {
  return { reason: messageOf(error), isRefusedCertificate: search.tlsProblems.length > 0 };
}

interface Delay {
  /** Undefined for a first read, whose cause only the search for the leader knows. */
  readonly cause: DelayCause | undefined;
  readonly warnAtMs: number;
  /** Whether the application has heard of the delay through `onDelay`. */
  readonly isReported: boolean;
}

/**
 * Warns the process if the watches, caches and observers of one client cannot follow for long. An outage lasts while any of
 * them is delayed. It gets one warning, and a second one only if its cause becomes a refused certificate.
 */
export class DelayWarning {
  readonly #clock: Clock;
  readonly #servers: Servers;
  readonly #timer: DeadlineTimer;
  readonly #delays = new Map<object, Delay>();
  #warnedOf: DelayCause | undefined;

  constructor(clock: Clock, servers: Servers) {
    this.#servers = servers;
    this.#clock = clock;
    this.#timer = new DeadlineTimer(clock, () => {
      for (const delay of this.#delays.values()) this.#check(delay);
    });
  }

  /** Returns the listener for one follower. */
  listener(isReported: boolean): CauseListener {
    const follower = {};
    return (cause) => this.set(follower, cause, isReported);
  }

  /** Counts a follower's wait for its first read as a delay, until the returned function is called. */
  awaitFirstRead(): () => void {
    const delay = {
      cause: undefined,
      warnAtMs: this.#clock.monotonicMs() + silentDelayMsMax,
      isReported: false,
    };
    this.#delays.set(delay, delay);
    this.#check(delay);
    return () => this.set(delay, undefined, false);
  }

  set(follower: object, cause: DelayCause | undefined, isReported: boolean): void {
    if (cause !== undefined) {
      const warnAtMs = this.#delays.get(follower)?.warnAtMs ?? this.#clock.monotonicMs() + silentDelayMsMax;
      const delay = { cause, warnAtMs, isReported };
      this.#delays.set(follower, delay);
      this.#check(delay);
    } else if (this.#delays.delete(follower) && this.#delays.size === 0) {
      this.#warnedOf = undefined;
      this.#timer.stop();
    }
  }

  #check({ cause: told, warnAtMs, isReported }: Delay): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < warnAtMs) return this.#timer.watch(warnAtMs);
    if (told === undefined) this.#timer.watch(nowMs + recheckMs);
    const failure = told === undefined ? this.#servers.lastFailure : undefined;
    const cause = failure === undefined ? told : errorCause(failure, this.#servers);
    if (cause === undefined) return;
    const isNews = cause.isRefusedCertificate
      ? this.#warnedOf?.isRefusedCertificate !== true
      : this.#warnedOf === undefined && !isReported;
    if (!isNews) return;
    this.#warnedOf = cause;
    warn(
      "KVRAFT_WATCH_DELAYED",
      `A watch, cache or observer of kvraft has been unable to follow the cluster for ${silentDelayMsMax / 1000} s or ` +
        `more, and keeps trying: ${cause.reason}`,
    );
  }
}
