import { isSelfFenced, reportsSplitBrain } from "../wire/standby/role-record.ts";
import type { ClusterStart } from "./cluster-start.ts";
import { type StandbyHost, withoutAttempt } from "./host.ts";
import { isSameTrouble, LeaderTask } from "./leader-task.ts";
import { isFailover, judgePrimary, type PrimaryVerdict } from "./primary-verdict.ts";
import type { Reachability } from "./reachability.ts";
import {
  forcePromotion,
  SourceError,
  type SourceState,
  type StandbySource,
  stateOrFailureOf,
} from "./source.ts";
import { describeSide, summarize } from "./split-brain.ts";

const probeEveryMs = 2_000;
/**
 * The shorter interval for a fenced cluster, which should soon become a standby, and for a restarted primary, which should
 * soon know whether it was replaced.
 */
const urgentProbeEveryMs = 250;

/** The leader task of a cluster that has `standby.of` but follows nobody. The task watches the other cluster's role. */
export class Probing extends LeaderTask {
  #warning: string | undefined;
  /** Lines that compare the two sides of a split brain. They change with each write, so they are not committed. */
  #sides: readonly string[] = [];
  readonly #source: StandbySource;
  readonly #address: string;
  readonly #start: ClusterStart;

  constructor(host: StandbyHost, reachability: Reachability, source: StandbySource, start: ClusterStart) {
    super(host, reachability);
    this.#source = source;
    this.#address = host.config.standby!.of;
    this.#start = start;
  }

  override get warnings(): readonly string[] {
    if (this.#warning !== undefined) return [this.#warning];
    return this.record.trouble === undefined ? [] : this.#sides;
  }

  protected async step(): Promise<number> {
    if (isSelfFenced(this.record)) {
      await this.#explainOwnFence();
      return probeEveryMs;
    }
    if (this.record.role === "fenced") {
      await this.#awaitSuccessor(await this.#source.describe());
      this.succeeded();
      return urgentProbeEveryMs;
    }
    const { dueFence } = this.host.replica;
    if (dueFence === undefined) return this.#probeAsPrimary();
    this.#warning = undefined;
    const { role, other, attempt, trouble, version } = dueFence;
    await this.#commit({ role, other, attempt, trouble }, version);
    return urgentProbeEveryMs;
  }

  /** Probes the other site, and carries out the verdict. Resolves with the pause before the next probe. */
  async #probeAsPrimary(): Promise<number> {
    const { config, replica } = this.host;
    const { record } = this;
    const wasStarting = this.#start.isStarting;
    const found = await stateOrFailureOf(this.#source);
    const isAnswered = !(found instanceof SourceError);
    const isRefused = !isAnswered && found.trouble.kind !== "unreachable";
    if (this.scope.isClosed || replica.dueFence !== undefined) return urgentProbeEveryMs;
    const { fields, warning } = judgePrimary({
      record,
      found,
      clusterId: replica.identity.clusterId,
      settings: config.standby!,
      isStarting: this.#start.isStarting,
    });
    if (fields.role === "fenced") {
      this.#warning = undefined;
      if (isFailover(found) || (await this.#start.isWholeCluster()))
        await this.#commit(fields, record.version);
      return urgentProbeEveryMs;
    }
    // A recorded split brain rules out a fence. A leader that cannot commit has allowed this failover, and may yet yield.
    const isNewSplit =
      isAnswered && fields.trouble?.kind === "two primaries" && !reportsSplitBrain(record, found.clusterId);
    if (isNewSplit && replica.time.isStalled) {
      this.#warning = fields.trouble!.text;
      return urgentProbeEveryMs;
    }
    if (warning !== undefined && warning !== this.#warning) this.host.log("warn", warning);
    this.#warning = warning;
    // An answer from before a pause of this process says nothing about a failover during the pause.
    if (isAnswered && wasStarting) this.#start.isStarting = false;
    if (isAnswered && fields.trouble !== undefined) await this.#compareSides(found);
    await this.#commit(fields, record.version);
    // A refused login may cost the other site a password hash, and lasts until a person acts.
    return this.#start.isStarting && !isRefused ? urgentProbeEveryMs : probeEveryMs;
  }

  /** `version` is that of the role record before the probe, so that a probe cannot undo a later `standby detach`. */
  #commit(fields: PrimaryVerdict["fields"], version: number): Promise<void> {
    return this.change((now) => {
      const { role, other, withdrawn, trouble } = { ...now, ...fields };
      const isSame =
        role === now.role &&
        other === now.other &&
        withdrawn.join() === now.withdrawn.join() &&
        isSameTrouble(trouble, now.trouble);
      return isSame || now.version !== version ? undefined : fields;
    });
  }

  async #explainOwnFence(): Promise<void> {
    const { revision } = this.host.replica.machine;
    await this.report({
      kind: "halted",
      text:
        `This cluster has fenced itself, because ${this.#address} was promoted by force in its place. That cluster may ` +
        `lack the last writes of this one: "kvraft history --prefix '' --revision ${revision}" lists them, and "kvraft ` +
        `export --revision ${revision}" saves all keys. Then seed this cluster again from that one. To keep this ` +
        'cluster instead, as after a drill, stop that one, and run "kvraft standby promote --force" here',
    });
    const found = await stateOrFailureOf(this.#source);
    if (!(found instanceof SourceError)) await this.#compareSides(found);
  }

  /**
   * Makes this fenced cluster follow its successor once the successor is the primary. No seed is needed, because a successor
   * that was promoted under this cluster's fence began with exactly this cluster's state.
   */
  async #awaitSuccessor({ clusterId, role, promotedBy }: SourceState): Promise<void> {
    const { attempt, other } = this.record;
    if (promotedBy !== attempt)
      throw new SourceError(
        "halted",
        `This cluster is fenced, and cannot follow ${this.#address}, which is not the cluster whose promotion fenced it. ` +
          `If that promotion was aborted, the standby ${other?.address} lifts the fence when it reaches this cluster. ` +
          "If another cluster is the primary, seed this one again from it. " +
          `If none is, ${forcePromotion} here`,
      );
    const source = { kind: "kvraft", clusterId, address: this.#address } as const;
    if (role !== "primary") return this.report(undefined);
    await this.change((record) => ({
      role: "following",
      other: source,
      trouble: undefined,
      promotion: undefined,
      ...withoutAttempt(record),
    }));
  }

  async #compareSides({ record }: SourceState): Promise<void> {
    if (record === undefined || this.#source.summarize === undefined) return;
    try {
      const summary = await this.#source.summarize();
      this.#sides = [
        describeSide("this cluster", this.record, summarize(this.host.replica.machine)),
        describeSide(`the cluster ${this.#address}`, record, summary),
      ];
    } catch (error) {
      if (!(error instanceof SourceError)) throw error;
    }
  }
}

/** The leader task of a primary that has lost `standby.of`: remove the error about a failed probe, which nobody repeats. */
export class ProbeErrorRemoval extends LeaderTask {
  protected async step(): Promise<number> {
    await this.report(undefined);
    this.scope.close();
    return 0;
  }
}
