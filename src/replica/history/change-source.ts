import type { ServerConfig } from "../../config/config.ts";
import type { FeatureLevel } from "../../kv/feature-level.ts";
import type { ChangeFeed } from "../../kv/history/change-feed.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Replica } from "../replica.ts";

/** Where a state is in the log. */
export interface StateMark {
  readonly index: number;
  readonly term: number;
  readonly level: FeatureLevel;
  /** The lease time. */
  readonly clockMs: number;
}

/** What the automatic backups know of a replica. */
export class ChangeSource {
  readonly #replica: Replica;
  #isStopped = false;

  constructor(replica: Replica, { backup }: ServerConfig) {
    this.#replica = replica;
    replica.jobs.add(this);
    if (backup?.continuousMs !== undefined) replica.machine.keepExactTimes();
  }

  /** Undefined during the first moments of a cluster, until its incarnation is settled. */
  get cluster(): { readonly clusterId: string; readonly incarnation: string | undefined } | undefined {
    const { identity, machine } = this.#replica;
    return machine.boots.size === 0
      ? undefined
      : { clusterId: identity.clusterId, incarnation: machine.incarnation };
  }

  get mark(): StateMark {
    const { driver, machine } = this.#replica;
    return { ...driver.applied, level: machine.featureLevel, clockMs: machine.clockMs };
  }

  /** Whether a feed may be read now. Throws CLOSED if that will never be so again. */
  get isReadable(): boolean {
    if (this.#isStopped) throw new KvraftError("CLOSED", "Cannot read the changes: this member has stopped");
    return !this.#replica.machine.isWriting;
  }

  openFeed(holding: () => void): ChangeFeed {
    return this.#replica.machine.openFeed(holding);
  }

  stop(): void {
    this.#isStopped = true;
  }
}
