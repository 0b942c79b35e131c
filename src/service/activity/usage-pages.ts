import { ServiceError } from "../../api/service-error.ts";
import { DiskWaits } from "../../kv/disk-waits.ts";
import { UsageWalk } from "../../kv/reports/usage-walk.ts";
import { type Bytes, equalBytes, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Replica } from "../../replica/replica.ts";
import type { UsagePage, UsageRequest } from "../../wire/reports/usage-page.ts";
import type { Authorizer } from "../access/authorizer.ts";
import type { AsyncCaller } from "../attempts.ts";
import type { KeyValues } from "../key-values.ts";

type Sources = Pick<Replica, "clock" | "driver" | "quota" | "store">;

const waitingMax = 16;
const pageSlicesMax = 64;
/** A page ends this long after its request was admitted, so that a slow disk or a queue does not make it late. */
const pageMsMax = 100;

/** Measures the space of keys for all clients together, in one slice for each iteration of the event loop. */
export class UsagePages {
  readonly #replica: Sources;
  readonly #db: KeyValues;
  readonly #authorizer: Authorizer;
  readonly #separators: Bytes;
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;

  constructor(replica: Sources, db: KeyValues, authorizer: Authorizer, keySeparators: string) {
    this.#replica = replica;
    this.#db = db;
    this.#authorizer = authorizer;
    this.#separators = toUtf8(keySeparators);
  }

  /** Rejects with a ServiceError. */
  async page(caller: AsyncCaller, request: UsageRequest): Promise<UsagePage> {
    await this.#db.catchUp(caller);
    if (this.#waiting >= waitingMax)
      throw new ServiceError(
        "ErrBusy",
        "Too many clients ask for the disk usage (du); try again in a moment",
      );
    this.#waiting++;
    const untilMs = this.#replica.clock.monotonicMs() + pageMsMax;
    const page = this.#last.then(() =>
      this.#measure(caller, new UsageWalk(request, this.#separators), untilMs),
    );
    this.#last = page.catch(() => {}).then(() => this.#waiting--);
    return page;
  }

  async #measure(caller: AsyncCaller, walk: UsageWalk, untilMs: number): Promise<UsagePage> {
    const { store, quota, driver } = this.#replica;
    const waits = new DiskWaits(store, false);
    const slice = (): void => walk.slice(store, this.#authorizer.rightsOf(caller.login));
    const { key, below } = walk;
    for (let slices = 1; ; slices++) {
      await new Promise<void>((resume) => this.#replica.clock.soon(resume));
      const problem = this.#authorizer.refusalOf(caller, { type: "usage" });
      if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
      const fetched = Promise.withResolvers<void>();
      waits.resume = fetched.resolve;
      try {
        if (!waits.attempt(slice, undefined)) await fetched.promise;
        const hasMoved = !equalBytes(walk.key, key) || walk.below !== below;
        if (
          walk.isPageFull ||
          (hasMoved && (slices >= pageSlicesMax || this.#replica.clock.monotonicMs() >= untilMs))
        )
          return { ...walk.page, diskBytes: quota.usedBytes };
      } catch (error) {
        if (!(error instanceof KvraftError)) throw error;
        throw new ServiceError(
          driver.isRetired || error.code === "CLOSED" ? "ErrWrongLeader" : "ErrLevelDB",
          error.message,
        );
      }
    }
  }
}
