import { ServiceError } from "../api/service-error.ts";
import { Task } from "../env/tasks/scope.ts";
import type { Trouble } from "../lib/standby-status.ts";
import type { StandbyHost } from "./host.ts";
import { InheritedLeases } from "./inherited-leases.ts";
import { isSameTrouble, LeaderTask } from "./leader-task.ts";
import { troubleWithoutAnswer } from "./primary-verdict.ts";
import type { Reachability } from "./reachability.ts";
import {
  type OldEtcd,
  SourceError,
  type SourceState,
  type StandbySource,
  stateOrFailureOf,
} from "./source.ts";
import { replacedClusterId, wasForced } from "./split-brain.ts";

const checkEveryMs = 500;
/** The pause after etcd has not answered. A silent etcd has usually been stopped for good. */
const silentPauseMs = 2_000;
const fallenText = "The fence of etcd has fallen, and was raised again; stop etcd now";

/**
 * The leader task of a primary that has replaced etcd. An alarm is a weak fence. So until etcd is stopped, the leader raises
 * the fence again if it fails, reports any write that etcd has taken, and keeps alive the leases that etcd still renews.
 */
export class EtcdGuard extends LeaderTask {
  readonly #source: StandbySource | undefined;
  readonly #leases: InheritedLeases;
  #haveLeasesStarted = false;
  #hasFenceStood = false;
  #hasFenceFallen = false;

  constructor(host: StandbyHost, reachability: Reachability, source: StandbySource | undefined) {
    super(host, reachability);
    this.#source = source;
    this.#leases = new InheritedLeases(this.host);
  }

  override get warnings(): readonly string[] {
    return this.#hasFenceFallen && this.record.other !== undefined ? [fallenText] : [];
  }

  override start(): void {
    super.start();
    new Task(this.scope, () => this.#keepLeases()).run();
  }

  protected async step(): Promise<number> {
    const source = this.#source;
    if (source?.oldEtcd === undefined) {
      await this.transferIfCutOff();
      return silentPauseMs;
    }
    const { version } = this.record;
    const found = await stateOrFailureOf(source);
    const isSilent = found instanceof SourceError;
    const trouble = isSilent
      ? troubleWithoutAnswer(this.record, found)
      : await this.#check(source.oldEtcd, found);
    // Compare the record's version, so that a probe that was under way cannot undo a `standby detach`.
    await this.change((now) =>
      now.version !== version || isSameTrouble(now.trouble, trouble) ? undefined : { trouble },
    );
    if (isSilent) void this.transferIfCutOff();
    else this.succeeded();
    return isSilent ? silentPauseMs : checkEveryMs;
  }

  async #check(etcd: OldEtcd, found: SourceState): Promise<Trouble | undefined> {
    const { attempt, promotion } = this.record;
    // This cluster may have taken over the address of etcd.
    if (found.clusterId === this.host.replica.identity.clusterId) return undefined;
    const isPredecessor = found.clusterId === replacedClusterId(this.record);
    if (isPredecessor && attempt !== undefined && found.fences.includes(attempt)) {
      const hasFallen = await etcd.renewFence(attempt, found, this.#hasFenceStood);
      if (hasFallen) this.host.log("error", fallenText);
      this.#hasFenceFallen ||= hasFallen;
      this.#hasFenceStood = !hasFallen;
      if (promotion === undefined) await this.#notePromotion(found);
    }
    const { of } = this.host.config.standby!;
    const remedy =
      'Stop etcd, and run "kvraft standby detach" here. If you have gone back to etcd, stop this cluster instead';
    const after =
      promotion && isPredecessor && found.mark > promotion.revision ? promotion.revision : undefined;
    if (found.fences.length > 0 && after === undefined) return undefined;
    const writes =
      after === undefined ? "" : ` It has writes after revision ${after} that this cluster lacks.`;
    const fence =
      found.fences.length > 0
        ? "has taken writes since the promotion"
        : "is not fenced, so it takes writes too";
    return {
      kind: "two primaries",
      text: `Split brain: etcd at ${of} ${fence}.${writes} Locks may have two holders. ${remedy}`,
    };
  }

  /** Adds the promotion note that version 0.9.0 did not write. The note assumes that the fence has held until now. */
  #notePromotion({ clusterId: predecessor, mark }: SourceState): Promise<void> {
    const { revision, progress } = this.host.replica.machine;
    const note = {
      isForced: false,
      predecessor,
      revision: Math.min(mark, revision),
      wallMs: progress.currentWallMs,
    };
    return this.change(({ promotion }) => (promotion === undefined ? { promotion: note } : undefined));
  }

  /** Keeps etcd's leases alive. This is a separate task, so that a slow check of the fence lets no lease expire. */
  async #keepLeases(): Promise<number | undefined> {
    const { record } = this;
    if (record.other === undefined) return undefined;
    try {
      // After a forced promotion, etcd is not expected to renew the leases, so their TTLs start now.
      if (!this.#haveLeasesStarted && wasForced(record)) await this.#leases.startAll();
      this.#haveLeasesStarted = true;
      const etcd = this.#source?.oldEtcd;
      if (etcd !== undefined) await this.#leases.extend(etcd, record.other.clusterId);
    } catch (error) {
      if (!(error instanceof SourceError || error instanceof ServiceError)) throw error;
    }
    return checkEveryMs;
  }
}
