import type { ServerConfig } from "../../config/config.ts";
import { sleep } from "../../env/tasks/waits.ts";
import type { ChangeFeed } from "../../kv/history/change-feed.ts";
import type { StoredBackupRecord } from "../../kv/stored-backup-record.ts";
import { KvraftError } from "../../lib/error.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import type { Replica } from "../replica.ts";

/** Identifies a state of the state machine by its last applied log entry. */
export interface StateMark {
  readonly index: number;
  readonly term: number;
  readonly level: FeatureLevel;
  /** The lease time. */
  readonly clockMs: number;
}

/** The interface through which automatic backups read a replica's state and changes. */
export class ChangeSource {
  readonly #replica: Replica;

  constructor(replica: Replica, { backup }: ServerConfig) {
    this.#replica = replica;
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

  /** Returns the term of an applied entry, or undefined if the log no longer has it. */
  termAt(index: number): number | undefined {
    return this.#replica.persister.term(index);
  }

  get revision(): number {
    return this.#replica.machine.revision;
  }

  get backups(): StoredBackupRecord {
    return this.#replica.machine.backups;
  }

  /**
   * Whether changes can be read now, which they cannot in the middle of a command. Throws CLOSED once the member has
   * stopped.
   */
  get isReadable(): boolean {
    this.checkRunning();
    return !this.#replica.machine.isWriting;
  }

  checkRunning(): void {
    if (this.#replica.scope.isClosed)
      throw new KvraftError("CLOSED", "Cannot read the changes: this member has stopped");
  }

  /** See `ChangeFeed.stampOf`. */
  async stampOf(revision: number): Promise<number | undefined> {
    const pause = () => sleep(this.#replica.scope.clock, 1);
    while (!this.isReadable) await pause();
    using held = new DisposableStack();
    const feed = held.adopt(
      this.openFeed(() => {}),
      (each) => each.close(),
    );
    for (const steps = held.use(feed.stampOf(revision)); ; this.checkRunning()) {
      const step = steps.next();
      if (step.done) return step.value;
      await pause();
    }
  }

  openFeed(holding: () => void): ChangeFeed {
    return this.#replica.machine.openFeed(holding);
  }
}
