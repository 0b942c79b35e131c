import type { StandbyAnswers, StandbyRequest } from "../../api/calls/standby.ts";
import type { ComparedRange, DifferingKey, PromotionPlan } from "../../lib/standby-status.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { hasCode, KVError } from "../kv-error.ts";
import { askStandby } from "./standby-calls.ts";

export interface PromoteOptions extends CallOptions {
  /**
   * Promotes without the source, which loses the writes that have not arrived. After a `"failover"`, the old primary fences
   * itself when it reaches this cluster, and after a `"drill"` it keeps serving. `true` means a failover, and is refused
   * while a kvraft source is known to run. Default: false.
   */
  readonly force?: boolean | "failover" | "drill" | undefined;
  /** The epoch from `plan`. If the cluster's role has changed since, the call is refused. Default: the current epoch. */
  readonly epoch?: number | undefined;
}

export interface DetachOptions extends CallOptions {
  /** Detaches also while etcd answers, so a lock that a client renews there may get a second holder. Default: false. */
  readonly force?: boolean | undefined;
}

export interface VerifyOptions extends CallOptions {
  /** Called after about each megabyte, with what has been compared so far. */
  readonly onProgress?: ((soFar: Verification) => void) | undefined;
}

/** The comparison of a standby with its source, at one revision. */
export interface Verification {
  readonly revision: number;
  /** How many keys the source has, and their size with the values. */
  readonly keys: number;
  readonly bytes: number;
  /** How many keys differ. `differing` names at most 1,000 of them. */
  readonly differingCount: number;
  readonly differing: readonly DifferingKey[];
}

const differingMax = 1_000;
/**
 * The default time limits, in ms. The leader waits some seconds for a silent source, and a promotion may have to catch up.
 */
const [requestMs, promotionMs] = [20_000, 60_000];
const verifyAttemptsMax = 3;

/**
 * Implements `client.standby`. The client must be one of the standby, and all calls need the role `admin`. Their default
 * time limit is at least 20 seconds.
 */
export class StandbyControl {
  readonly #core: ClientCore;

  /** @internal */
  constructor(core: ClientCore) {
    this.#core = core;
  }

  /** Tells what a promotion would do now, and changes nothing. */
  async plan(options: CallOptions = {}): Promise<PromotionPlan> {
    checkOptions("plan the promotion", options, optionsOf.call);
    return this.#ask({ type: "plan" }, options);
  }

  /**
   * Makes the standby the primary. Without `force` it fences the source first, and loses no acknowledged write. The default
   * time limit is a minute. Rejects with `ErrStandby` if the promotion is refused. After any other failure the servers may
   * go on with it: repeat the call, or call `abort`.
   */
  async promote(options: PromoteOptions = {}): Promise<PromotionPlan> {
    checkOptions("promote the standby", options, optionsOf.promote);
    const { force = false, epoch: given, ...call } = options;
    const isEpoch = given === undefined || (Number.isSafeInteger(given) && given >= 0);
    if (![true, false, "failover", "drill"].includes(force) || !isEpoch)
      throw new TypeError(
        'Cannot promote the standby: wanted a boolean, "failover" or "drill" as force, and the epoch of a plan',
      );
    const epoch = given ?? (await this.plan(call)).epoch;
    if (force)
      return this.#ask(
        { type: "force", epoch, purpose: force === true ? undefined : force },
        call,
        promotionMs,
      );
    return this.#ask({ type: "promote", epoch, isForced: false }, call, promotionMs);
  }

  /**
   * Ends a planned promotion that is under way, and lifts its fence. Returns whether there was one. Rejects with the outcome
   * `unknown` if the source may still be fenced.
   */
  async abort(options: CallOptions = {}): Promise<boolean> {
    checkOptions("abort the promotion", options, optionsOf.call);
    const { wasPromoting, liftProblem } = await this.#ask({ type: "abort" }, options);
    if (liftProblem === undefined) return wasPromoting;
    const text =
      "No promotion is under way any more, but the source may still be fenced. " +
      "The standby lifts its fence as soon as it can";
    throw new KVError("unknown", "Unreachable", `${text}. ${liftProblem}`);
  }

  /**
   * Declares that the old primary is stopped for good. `detached` is false if there was none. `leases` counts the leases
   * from etcd whose TTL starts now. Rejects with `ErrStandby` if etcd still answers, and has leases of this cluster.
   */
  async detach(
    options: DetachOptions = {},
  ): Promise<{ readonly leases: number; readonly detached?: boolean }> {
    checkOptions("detach the old primary", options, optionsOf.detach);
    const { force = false } = options;
    if (typeof force !== "boolean")
      throw new TypeError("Cannot detach the old primary: wanted a boolean as force");
    return this.#ask({ type: "detach", isForced: force }, options);
  }

  /**
   * Compares all records with the source's, at one revision, while writes go on. The time limit applies to each of its many
   * requests. If a compaction overtakes it three times, it rejects with `ErrCompacted`.
   */
  async verify(options: VerifyOptions = {}): Promise<Verification> {
    checkOptions("verify the standby", options, optionsOf.verify);
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#compareAll(options);
      } catch (error) {
        if (attempt === verifyAttemptsMax || !hasCode(error, "ErrCompacted")) throw error;
      }
    }
  }

  async #compareAll(options: VerifyOptions): Promise<Verification> {
    let soFar: Verification = { revision: 0, keys: 0, bytes: 0, differingCount: 0, differing: [] };
    for (let start: Uint8Array | undefined = new Uint8Array(); start !== undefined;) {
      const request = { type: "compare", revision: soFar.revision, start } as const;
      const range: ComparedRange = await this.#ask(request, options);
      soFar = {
        revision: range.revision,
        keys: soFar.keys + range.keys,
        bytes: soFar.bytes + range.bytes,
        differingCount: soFar.differingCount + range.differingCount,
        differing: [...soFar.differing, ...range.differing].slice(0, differingMax),
      };
      options.onProgress?.(soFar);
      start = range.next;
    }
    return soFar;
  }

  #ask<Request extends StandbyRequest>(
    request: Request,
    options: CallOptions,
    leastMs = requestMs,
  ): Promise<StandbyAnswers[Request["type"]]> {
    const timeoutMs = timeoutOf(options, Math.max(leastMs, this.#core.timeoutMs));
    return askStandby(this.#core.calls, request, { ...options, timeoutMs });
  }
}
