import { isSelfFenced, type RoleRecord } from "../kv/standby/role-record.ts";
import type { Trouble } from "../lib/standby-status.ts";
import type { ClusterStart } from "./cluster-start.ts";
import { type StandbyHost, withoutAttempt } from "./host.ts";
import { isSameTrouble, LeaderTask } from "./leader-task.ts";
import type { Reachability } from "./reachability.ts";
import { SourceError, type SourceState, type StandbySource, stateOrFailureOf } from "./source.ts";
import { describeSide, fenceAfterReturn, summarize } from "./split-brain.ts";

const probeEveryMs = 2_000;
/**
 * The shorter interval for a fenced cluster, which should soon become a standby, and for a restarted primary, which should
 * soon know whether it was replaced.
 */
const urgentProbeEveryMs = 250;

/** The leader task of a cluster that has `standby.of` but follows nobody. The task watches the other cluster's role. */
export class Probing extends LeaderTask {
  /** The warning for a primary on which `standby.of` has no effect. */
  #idleWarning: string | undefined;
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
    if (this.#idleWarning !== undefined) return [this.#idleWarning];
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
    const { version } = this.record;
    const found = await stateOrFailureOf(this.#source);
    if (this.#start.isStarting && !(found instanceof SourceError))
      await this.#yieldIfReplaced(found, version);
    // Report no split brain during the start: a cluster does not fence itself for a split brain that is already known.
    if (found instanceof SourceError || !this.#start.isStarting) await this.#watchOther(found, version);
    return this.#start.isStarting ? urgentProbeEveryMs : probeEveryMs;
  }

  /**
   * Fences this restarted cluster if `found` has replaced it, and otherwise ends the starting phase. Does neither if too few
   * members have answered, or if the role record has changed.
   */
  async #yieldIfReplaced(found: SourceState, version: number): Promise<void> {
    const attempt = fenceAfterReturn(this.host.replica.identity.clusterId, this.record, found);
    if (attempt !== undefined && (await this.#start.isWholeCluster())) {
      const other = { kind: "kvraft", clusterId: found.clusterId, address: this.#address } as const;
      await this.change((record) =>
        record.version === version ? { role: "fenced", other, attempt, trouble: undefined } : undefined,
      );
    } else if (attempt === undefined && !this.scope.isClosed) this.#start.isStarting = false;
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
          'If none is, run "kvraft standby promote --force" here',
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

  /**
   * Commits what a probe of the other cluster has found. `version` is the role record's version before the probe, so that a
   * probe that was under way cannot undo a `standby detach`.
   */
  async #watchOther(found: SourceState | SourceError, version: number): Promise<void> {
    const { clusterId } = this.host.replica.identity;
    const { record } = this;
    const state = found instanceof SourceError ? undefined : found;
    const follows = state?.role === "following" && state.other?.clusterId === clusterId;
    const trouble =
      found instanceof SourceError ? troubleWithoutAnswer(record, found) : this.#troubleOf(found);
    const isExplained = follows || record.other !== undefined || trouble !== undefined;
    const warning = isExplained ? undefined : this.#idleSetting(state, record);
    if (warning !== undefined && this.#idleWarning === undefined && !this.scope.isClosed)
      this.host.log("warn", warning);
    this.#idleWarning = warning;
    if (state !== undefined && trouble !== undefined) await this.#compareSides(state);
    await this.change((now) => {
      if (now.version !== version) return undefined;
      if (follows && now.other?.kind === "kvraft") return { other: undefined, trouble: undefined };
      return isSameTrouble(now.trouble, trouble) ? undefined : { trouble };
    });
  }

  #troubleOf(found: SourceState): Trouble | undefined {
    const { clusterId } = this.host.replica.identity;
    const { epoch, other } = this.record;
    const namesThis = found.other?.clusterId === clusterId;
    // Two primaries that were never a pair are no split brain, unless clients take this cluster for the other.
    const werePair = epoch > 0 || namesThis || this.host.config.standby!.forward === true;
    if (found.role !== "primary" || found.clusterId === clusterId || !werePair) return undefined;
    // After several promotions, each cluster may take the other for the old primary. So only a person can choose.
    const replacedIt = other?.clusterId === found.clusterId;
    const which =
      namesThis === replacedIt
        ? ""
        : namesThis
          ? "was promoted in place of this one, and "
          : "was replaced by this one, but ";
    return {
      kind: "two primaries",
      text:
        `Split brain: the cluster ${this.#address} ${which}takes writes too, and neither gets those of the other. ` +
        '"kvraft status" compares the two. Stop the one that you give up. Then seed it from the other one, or run ' +
        '"kvraft standby detach" there',
    };
  }

  async #compareSides({ record }: SourceState): Promise<void> {
    if (record === undefined) return;
    try {
      const summary = await this.#source.summarize?.();
      this.#sides = [
        describeSide("this cluster", this.record, summarize(this.host.replica.machine)),
        describeSide(`the cluster ${this.#address}`, record, summary),
      ];
    } catch (error) {
      if (!(error instanceof SourceError)) throw error;
    }
  }

  /**
   * Returns the warning that `standby.of` has no effect. The warning suggests a seed only if this cluster has never had
   * another role and the setting names a primary, because only then may a new standby have been meant.
   */
  #idleSetting(state: SourceState | undefined, { epoch }: RoleRecord): string {
    const isItself = state?.clusterId === this.host.replica.identity.clusterId;
    const found =
      state === undefined
        ? "which does not answer"
        : isItself
          ? "which is this cluster itself"
          : "which does not follow this cluster";
    const wayOut =
      epoch === 0 && state?.role === "primary" && !isItself
        ? "Remove the setting, or empty the data directories of all servers to seed a standby"
        : "Unless the setting names its standby, remove it";
    return (
      `standby.of names ${this.#address}, ${found}. This cluster is a primary with data of its own, and the setting ` +
      `never replaces that. ${wayOut}`
    );
  }
}

/**
 * Returns the error that a primary reports after a failed probe. Silence proves nothing, so a split brain stays reported.
 */
export function troubleWithoutAnswer(
  { other, trouble }: RoleRecord,
  failure: SourceError,
): Trouble | undefined {
  if (trouble?.kind === "two primaries") return trouble;
  if (other === undefined || failure.trouble.kind === "unreachable") return undefined;
  const text = `The old primary may take writes too, because this cluster cannot check it. ${failure.message}`;
  return { kind: "halted", text };
}
