import type { Limits } from "../../config/config.ts";
import { busy } from "./api-errors.ts";
import { bodyShareMax, connectionShares } from "./api-limits.ts";

/**
 * A kind of HTTP work, such as "event streams". `connectionShares` limits how much of each kind may run at once. The kind
 * "nothing" is for work that counts against no limit.
 */
export type ConnectionShare = keyof typeof connectionShares | "nothing";

/** Bounds the requests that run at once on one port, and their bodies. */
export class WorkLimits {
  readonly #connectionsMax: () => number;
  readonly #limits: Pick<Limits, "clientBytes">;
  readonly #underWay = new Map<ConnectionShare, number>();
  /**
   * The total size of the bodies of pending requests. A body stays in memory until the cluster answers its request, even if
   * the client disconnects earlier.
   */
  #bodyBytes = 0;

  constructor(connectionsMax: () => number, limits: Pick<Limits, "clientBytes">) {
    this.#connectionsMax = connectionsMax;
    this.#limits = limits;
  }

  /**
   * Counts a request as running. Returns a function to call when the request ends. Throws an HttpError in two cases:
   *
   * - Too many requests of this `kind` are running.
   * - The request has a body, and the bodies of the running requests already take too much memory.
   */
  reserve(kind: ConnectionShare, bodyBytes = 0): () => void {
    const count = this.#underWay.get(kind) ?? 0;
    if (
      kind !== "nothing" &&
      count >= Math.max(1, Math.floor(this.#connectionsMax() * connectionShares[kind]))
    )
      throw busy(`the limit of ${kind} at the same time is ${count}`);
    if (bodyBytes > 0 && this.#bodyBytes > this.#limits.clientBytes * bodyShareMax)
      throw busy(`requests with ${this.#bodyBytes} bytes wait for the cluster`);
    this.#bodyBytes += bodyBytes;
    this.#underWay.set(kind, count + 1);
    return () => {
      this.#bodyBytes -= bodyBytes;
      this.#underWay.set(kind, this.#underWay.get(kind)! - 1);
    };
  }
}
