import type { SeenStandby } from "../api/status.ts";
import type { ChangeFeed } from "../kv/history/change-feed.ts";
import type { OtherCluster } from "../lib/standby-status.ts";
import { isDetachedPrimary } from "../wire/standby/role-record.ts";
import type { StandbyHost } from "./host.ts";
import { feedIdleMsMax, seenMsMax } from "./served-feed.ts";

/** The old primary asks for changes right after it has become a standby, but the role record may say so first. */
const firstRequestMsMax = 10_000;

interface Wait {
  readonly cluster: OtherCluster;
  readonly promotedAtMs: number;
  readonly holdsUntilMs: number;
  untilMs: number;
  feed: ChangeFeed | undefined;
}

/**
 * Stands in for the old primary of a switchover until that cluster asks for changes. The old primary counts as a standby
 * from the promotion on: a purge waits for it, and a feed holds its history against a compaction, as an idle feed does.
 */
export class OldPrimary {
  readonly #host: StandbyHost;
  #wait: Wait | undefined;
  /** The epoch in which this member has last begun to wait. */
  #epoch: number | undefined;

  constructor(host: StandbyHost) {
    this.#host = host;
    host.scope.onClose(() => this.#end());
  }

  get standbys(): SeenStandby[] {
    if (this.#wait === undefined) return [];
    const { cluster, promotedAtMs } = this.#wait;
    const lagMs = Math.floor(this.#host.env.clock.monotonicMs() - promotedAtMs);
    return [{ clusterId: cluster.clusterId, address: cluster.address, lagMs, silentMs: lagMs }];
  }

  /** Call this at each tick, and after each change of the role record. */
  review(): void {
    const { machine, time } = this.#host.replica;
    const { role, epoch, other, promotion } = machine.role;
    const nowMs = this.#host.env.clock.monotonicMs();
    const isMissing = role === "primary" && other?.kind === "kvraft" && promotion?.isForced === false;
    if (this.#epoch !== epoch) this.#end();
    if (this.#epoch !== epoch && isMissing) {
      this.#epoch = epoch;
      const feed = machine.openFeed(() => {});
      feed.position = { revision: promotion.revision };
      const promotedAtMs = nowMs - Math.max(0, time.wallMs - promotion.wallMs);
      this.#wait = { cluster: other, promotedAtMs, holdsUntilMs: nowMs + feedIdleMsMax, untilMs: 0, feed };
    }
    const wait = this.#wait;
    if (wait === undefined) return;
    if (isMissing) wait.untilMs = Math.min(nowMs + firstRequestMsMax, wait.promotedAtMs + seenMsMax);
    if (nowMs > wait.untilMs || isDetachedPrimary(machine.role)) this.#end();
    else if (nowMs > wait.holdsUntilMs) this.#takeFeed()?.close();
  }

  /** Ends the wait if `clusterId` is the old primary. Returns the feed that has held its history, to be closed. */
  arrives(clusterId: string): ChangeFeed | undefined {
    if (this.#wait?.cluster.clusterId !== clusterId) return undefined;
    const feed = this.#takeFeed();
    this.#end();
    return feed;
  }

  #takeFeed(): ChangeFeed | undefined {
    const feed = this.#wait?.feed;
    if (feed !== undefined) this.#wait!.feed = undefined;
    return feed;
  }

  #end(): void {
    this.#takeFeed()?.close();
    this.#wait = undefined;
  }
}
