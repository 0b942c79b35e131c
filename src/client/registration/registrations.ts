import { type Scope, Task } from "../../env/tasks/scope.ts";
import { warn } from "../../env/warn.ts";
import { renewalsMax } from "../../wire/state-limits.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { checkTtl } from "../arguments/given-lifetime.ts";
import { keyOf } from "../arguments/given-range.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { ClientCore } from "../client-core.ts";
import { attemptTimeoutMs } from "../client-limits.ts";
import { hasCode, KVError, restartAdvice, withoutPromise } from "../kv-error.ts";
import type { OwnLeases } from "../lease/own-leases.ts";
import { periodOf, renew } from "../lease/renewals.ts";
import { checkListener, notify } from "../notify.ts";
import { RangeReads } from "../reads/range-reads.ts";
import { valueBytes } from "../writes/compound-writes.ts";
import { isUnanswered, RegisteredKey } from "./registered-key.ts";
import { type RegisterOptions, Registration } from "./registration.ts";

const defaultTtlMs = 10_000;
/** Long enough to leave a leader that hangs, so that an ordinary election is not reported. */
const background = { timeoutMs: 3 * attemptTimeoutMs };
/** The pause after a renewal that got no answer. The lease runs out as soon as the cluster is back, so it is short. */
const retryMs = 10;

/** Registrations that share their timer and their requests. */
interface Batch {
  readonly periodMs: number;
  readonly keys: Set<RegisteredKey>;
  readonly task: Task;
}

/** Renews the leases of a client's registrations, and checks their keys after each renewal. */
export class Registrations {
  readonly #core: ClientCore;
  readonly #ownLeases: OwnLeases;
  readonly #scope: Scope;
  readonly #batches = new Set<Batch>();
  /** The keys whose check is under way. Renewals do not wait for it, because a repair may queue behind many writes. */
  readonly #checked = new Set<RegisteredKey>();
  readonly #warnings: string[] = [];

  constructor(core: ClientCore, ownLeases: OwnLeases) {
    this.#core = core;
    this.#ownLeases = ownLeases;
    this.#scope = core.scope;
  }

  async register(key: GivenBytes, value: GivenBytes, options: RegisterOptions): Promise<Registration> {
    checkOptions("register", options, optionsOf.register);
    const { ttlMs = defaultTtlMs, onDelay = (reason) => this.#warn(reason) } = options;
    checkListener("onDelay", onDelay);
    const report = (reason: string | undefined): void => notify(this.#scope.clock, onDelay, reason);
    const registered = new RegisteredKey(
      this.#core,
      this.#scope,
      keyOf(key),
      valueBytes(value),
      checkTtl(ttlMs),
      report,
    );
    try {
      await registered.begin(options);
    } catch (error) {
      registered.scope.close();
      if (error instanceof KVError && error.outcome === "unknown")
        await this.#ownLeases.awaitBriefly(registered.release({}));
      throw error;
    }
    this.#add(registered);
    return new Registration(registered, (given: GivenBytes) => given);
  }

  #add(key: RegisteredKey): void {
    const periodMs = periodOf(key.ttlMs);
    const batch: Batch = [...this.#batches].find(
      (each) => each.periodMs === periodMs && each.keys.size < renewalsMax,
    ) ?? {
      periodMs,
      keys: new Set(),
      task: new Task(this.#scope, () => this.#renew(batch)).start(periodMs),
    };
    this.#batches.add(batch);
    batch.keys.add(key);
    key.scope.onClose(() => {
      batch.keys.delete(key);
      if (batch.keys.size > 0) return;
      batch.task.cancel();
      this.#batches.delete(batch);
    });
  }

  /** Returns the pause before the next renewal. */
  async #renew(batch: Batch): Promise<number> {
    const keys = [...batch.keys];
    try {
      const { ttlsMs, sentMs } = await renew(
        this.#core,
        keys.map(({ lease }) => lease),
        background,
      );
      const due = keys.filter((key) => !this.#checked.has(key));
      for (const key of due) this.#checked.add(key);
      void this.#check(due, new Set(keys.filter((_, at) => ttlsMs[at] === 0))).finally(() => {
        for (const key of due) this.#checked.delete(key);
      });
      return Math.max(0, sentMs + batch.periodMs - this.#scope.clock.monotonicMs());
    } catch (error) {
      this.#delay(keys, error);
      return isUnanswered(error) ? retryMs : Math.min(batch.periodMs, background.timeoutMs);
    }
  }

  async #check(keys: readonly RegisteredKey[], unrenewed: ReadonlySet<RegisteredKey>): Promise<void> {
    const askedMs = this.#scope.clock.monotonicMs();
    try {
      const records = await new RangeReads(this.#core).getMany(
        keys.map(({ key }) => key),
        background,
      );
      await Promise.all(
        keys.map((key, at) =>
          key
            .check(records[at], !unrenewed.has(key), askedMs)
            .catch((error: unknown) => this.#delay([key], error)),
        ),
      );
    } catch (error) {
      if (keys.length === 1 || !hasCode(error, "ErrPermission")) return this.#delay(keys, error);
      // One key that the user may no longer read fails the whole request.
      const half = keys.length >> 1;
      for (const part of [keys.slice(0, half), keys.slice(half)]) await this.#check(part, unrenewed);
    }
  }

  #delay(keys: readonly RegisteredKey[], error: unknown): void {
    if (!(error instanceof KVError)) throw error;
    const [code, advice] = this.#core.search.isClusterReplaced
      ? ["Replaced", `; ${restartAdvice}`]
      : [error.code, ""];
    for (const key of keys) key.delay(code, withoutPromise(error) + advice);
  }

  /** An outage delays all registrations at once, and gets one warning. */
  #warn(reason: string | undefined): void {
    if (reason === undefined || this.#warnings.push(reason) > 1) return;
    this.#scope.clock.soon(() => {
      const { length } = this.#warnings.splice(0);
      warn(
        "KVRAFT_REGISTRATION_DELAYED",
        length === 1 ? reason : `${reason} (${length} registrations are delayed)`,
      );
    });
  }
}
