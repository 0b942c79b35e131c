import type { SourceProbe, StandbyAnswers } from "../api/calls/standby.ts";
import { ServiceError } from "../api/service-error.ts";
import { pollUntil } from "../env/tasks/waits.ts";
import { assert } from "../lib/assert.ts";
import type { ForcePurpose, OtherCluster, PromotionPlan } from "../lib/standby-status.ts";
import { newId } from "../replica/datadir/ids.ts";
import { hasFailoverMark, type RoleRecord } from "../wire/standby/role-record.ts";
import { problemOfClocks, problemOfSource, withdrawnAt } from "./following.ts";
import { asDetached, asForcedPrimary, changeRole, type StandbyHost, withoutAttempt } from "./host.ts";
import { hasNoDeadline } from "./inherited-leases.ts";
import { type MemberProbe, type Reachability, reachingVoter, toProbe } from "./reachability.ts";
import { SourceError, type SourceState, type StandbySource, stateOrFailureOf } from "./source.ts";

/** How long a request waits for the last changes of a fenced source. The promotion goes on after the request has ended. */
const drainMsMax = 10_000;

/** What a request says about its forced promotion. */
type Force = ForcePurpose | "unstated";

export interface PromotionParts {
  readonly source: StandbySource | undefined;
  readonly reachability: Reachability;
  readonly own: () => OtherCluster;
  readonly lagMs: () => number | undefined;
  /** See `Standby.reach`. */
  readonly reach: () => Promise<string | undefined>;
  /** See `Following.holdAttempt`. */
  readonly holdAttempt: () => Disposable | undefined;
}

/** The operator's requests that change the role. They run on the leader, and each is safe to repeat. */
export class Promotion {
  readonly #host: StandbyHost;
  readonly #parts: PromotionParts;

  constructor(host: StandbyHost, parts: PromotionParts) {
    this.#host = host;
    this.#parts = parts;
  }

  async plan(): Promise<PromotionPlan> {
    return (await this.#examine()).plan;
  }

  /** Builds the promotion plan. `isReached` is true if a voter reaches the other cluster although the leader does not. */
  async #examine(): Promise<{ readonly plan: PromotionPlan; readonly isReached: boolean }> {
    await this.#host.catchUp();
    const { machine, members, quota } = this.#host.replica;
    const record = this.#record;
    const { role, epoch, other, attempt } = record;
    const { found, probes } =
      role === "primary" ? { found: undefined, probes: [] } : await this.#askSource(other!);
    const obstacle =
      role === "primary"
        ? "This cluster is a primary already"
        : (this.#obstacle(record, found, probes) ?? (await this.#stallOfSource(record)));
    const isOtherRunning = role !== "primary" && obstacle !== undefined && this.#isRunning(found, probes);
    const risks = role === "following" && obstacle === undefined ? await this.#fenceRisks() : [];
    const lagMs = this.#parts.lagMs();
    const { reserved, list } = members.inForce;
    const missing = reserved.length + list.filter((each) => each.role === "learner" && each.wantsVote).length;
    const plan: PromotionPlan = {
      ...{ role, epoch, revision: machine.revision },
      ...(other && { other }),
      ...(lagMs !== undefined && { lagMs }),
      ...(role === "following" && attempt !== undefined && { isPromoting: true }),
      ...(obstacle !== undefined && { obstacle }),
      ...(isOtherRunning && { isOtherRunning }),
      ...(isOtherRunning && mayFenceItself(other!, allProbes(found, probes)) && { needsPurpose: true }),
      ...(hasFailoverMark(record) && { isFailover: true }),
      warnings: [
        ...(missing > 0
          ? [`${missing} of its servers have not become voters yet, so it bears fewer failures`]
          : []),
        ...(obstacle === undefined || role === "primary" ? [] : this.#warningsOfForce(record, found, probes)),
        ...(role !== "primary" && quota.isExceeded
          ? [`as the primary, it would refuse new data. ${quota.problem}`]
          : []),
        ...risks,
      ],
    };
    return { plan, isReached: other !== undefined && reachingVoter(probes, other.clusterId) !== undefined };
  }

  async promote(epoch: number, force: Force | undefined): Promise<PromotionPlan> {
    using _request = this.#parts.holdAttempt();
    const { plan, isReached } = await this.#examine();
    const { role, obstacle, isPromoting, epoch: found } = plan;
    if (role === "primary" && found === epoch) throw cannotPromote("this cluster is a primary already");
    if (found === epoch && this.#record.epoch === epoch) {
      if (force !== undefined && isReached) throw cannotPromote(obstacle!);
      if (force !== undefined) await this.#force(plan, force);
      else if (role === "fenced")
        throw cannotPromote(
          `this cluster is fenced. With standby.of set to ${this.#record.other!.address}, ` +
            "it follows its successor, and can be promoted back",
        );
      else if (obstacle === undefined) await this.#handOver(epoch);
      else throw isPromoting ? stillUnderWay(obstacle) : cannotPromote(obstacle);
    }
    const { role: outcome, trouble } = this.#record;
    if (outcome === "primary") return this.plan();
    throw cannotPromote(
      trouble?.text ?? "the promotion was aborted, or the role has changed; nothing else was changed",
    );
  }

  /** Aborts a promotion. The new epoch is committed first: no leader can then finish the attempt, so its fence may go. */
  async abort(): Promise<StandbyAnswers["abort"]> {
    await this.#host.catchUp();
    let wasPromoting = false;
    await changeRole(this.#host, (record) => {
      if (record.role === "primary")
        throw cannotAbort("this cluster is the primary, so no promotion is under way here");
      if (record.role === "fenced")
        throw cannotAbort(
          `this cluster is the source; run the command at its standby ${record.other!.address}`,
        );
      wasPromoting = record.attempt !== undefined;
      // Raise the epoch even without an attempt, because a request to promote may still be on its way.
      return { epoch: record.epoch + 1, ...withoutAttempt(record) };
    });
    const { source } = this.#parts;
    const { withdrawn } = this.#record;
    if (source === undefined || withdrawn.length === 0) return { wasPromoting };
    try {
      const fences = withdrawnAt(this.#record, await source.describe());
      for (const fence of fences) await source.lift(fence);
      return { wasPromoting: wasPromoting || fences.length > 0 };
    } catch (error) {
      if (!(error instanceof SourceError)) throw error;
      return { wasPromoting, liftProblem: error.message };
    }
  }

  async detach(isForced: boolean): Promise<StandbyAnswers["detach"]> {
    await this.#host.catchUp();
    const { role, other } = this.#record;
    const isOfEtcd = role === "primary" && other?.kind === "etcd";
    if (isOfEtcd && !isForced) await this.#checkEtcdIsStopped(other);
    const leases = isOfEtcd ? [...this.#host.replica.machine.leases.all()].filter(hasNoDeadline).length : 0;
    let detached = false;
    await changeRole(this.#host, (record) => {
      if (record.role !== "primary")
        throw new ServiceError(
          "ErrStandby",
          "Cannot detach the old primary: this cluster is no primary; promote it first",
        );
      const fields = asDetached(record, this.#host.config.standby?.kind === "kvraft");
      detached = fields !== undefined;
      return fields;
    });
    return { leases, detached };
  }

  get #record(): RoleRecord {
    return this.#host.replica.machine.role;
  }

  /**
   * Probes `standby.of` from this member; `found` is undefined without the setting. If the cluster `other` does not answer
   * there, the other members' probes are added. If a voter that reaches `other` takes over the leadership, the call rejects,
   * and the client must ask the new leader.
   */
  async #askSource(other: OtherCluster): Promise<{
    readonly found: SourceState | SourceError | undefined;
    readonly probes: readonly MemberProbe[];
  }> {
    const { source, reachability } = this.#parts;
    // Ask the members in parallel, because each member needs seconds to find that the source is silent.
    const asked = reachability.probeFromMembers(other.clusterId);
    const found = source && (await stateOrFailureOf(source));
    if (toProbe(found).clusterId === other.clusterId) return { found, probes: [] };
    const probes = await asked;
    const voter = reachingVoter(probes, other.clusterId);
    if (voter !== undefined && (await reachability.transferTo(voter)))
      throw new ServiceError(
        "ErrBusy",
        `The leader cannot reach ${other.address}, and hands over to a member that can`,
      );
    return { found, probes };
  }

  /**
   * Whether any member finds a running cluster at `standby.of`. A cluster that is fenced by another standby, or follows
   * another cluster, counts too, because its successor takes the writes.
   */
  #isRunning(found: SourceState | SourceError | undefined, probes: readonly MemberProbe[]): boolean {
    const { clusterId } = this.#host.replica.identity;
    const { attempt, withdrawn } = this.#record;
    const state = found instanceof SourceError ? undefined : found;
    const isFencedByThis = state?.fences.some((fence) => fence === attempt || withdrawn.includes(fence));
    if (isFencedByThis || (state?.role === "following" && state.other?.clusterId === clusterId)) return false;
    return allProbes(found, probes).some(
      (probe) => probe.isRefused || (probe.clusterId ?? clusterId) !== clusterId,
    );
  }

  /** A source that cannot commit a fence must not stand in the way of a failover. */
  async #stallOfSource({ role, other }: RoleRecord): Promise<string | undefined> {
    if (role !== "following") return undefined;
    const summary = await this.#parts.source!.summarize?.().catch((error: unknown) => {
      if (!(error instanceof SourceError)) throw error;
    });
    return summary?.isStalled
      ? `The source ${other!.address} cannot commit, as on full disks, so it cannot be fenced`
      : undefined;
  }

  async #fenceRisks(): Promise<string[]> {
    const hasUsers = this.#host.replica.machine.users.meta.isEnabled;
    try {
      return (await this.#parts.source?.oldEtcd?.fenceRisks(hasUsers)) ?? [];
    } catch (error) {
      throw error instanceof SourceError ? new ServiceError("ErrBusy", error.message) : error;
    }
  }

  /**
   * Throws if etcd still answers and may renew this cluster's leases. Without `standby.of` nobody can ask etcd, so the
   * operator is trusted.
   */
  async #checkEtcdIsStopped(other: OtherCluster): Promise<void> {
    const { address, clusterId } = other;
    const { leases } = this.#host.replica.machine;
    if (leases.size === 0) return;
    const { found, probes } = await this.#askSource(other);
    // This cluster may have taken over the address of etcd.
    if (!allProbes(found, probes).some((probe) => probe.isRefused || probe.clusterId === clusterId)) return;
    const atEtcd = await this.#parts.source?.oldEtcd?.leases(clusterId).catch((error: unknown) => {
      if (!(error instanceof SourceError)) throw error;
    });
    if (atEtcd?.every((id) => leases.get(id) === undefined)) return;
    throw new ServiceError(
      "ErrStandby",
      `Cannot detach the old primary: etcd at ${address} still answers. A forgotten client can renew its lease there ` +
        "while it expires here, so a lock could have two holders. Stop etcd, or add --force if no client uses it",
    );
  }

  /** Returns why a planned promotion is impossible now, if it is. `found` is undefined without the setting `standby.of`. */
  #obstacle(
    record: RoleRecord,
    found: SourceState | SourceError | undefined,
    probes: readonly MemberProbe[],
  ): string | undefined {
    const voter = reachingVoter(probes, record.other!.clusterId);
    if (voter !== undefined)
      return (
        `The leader cannot reach ${record.other!.address}. The member ${voter.address} can, but has not taken over as ` +
        "the leader; try again, and check that member and the leader's network"
      );
    const fenced = `This cluster is fenced, and its successor ${record.other!.address} may be taking writes`;
    if (found === undefined)
      return record.role === "fenced"
        ? `${fenced}; set standby.of to that address, so that this cluster follows it and can be promoted back`
        : "The leader lacks the setting standby.of";
    if (record.trouble?.kind === "diverged") return record.trouble.text;
    if (found instanceof SourceError) return found.message;
    if (record.role === "fenced") return found.promotedBy === record.attempt ? undefined : fenced;
    if (record.trouble?.kind === "halted") return record.trouble.text;
    return (
      problemOfSource(record, found)?.message ?? this.#parts.source!.obstacle ?? this.#clockProblemOf(found)
    );
  }

  *#warningsOfForce(
    { role, other }: RoleRecord,
    found: SourceState | SourceError | undefined,
    probes: readonly MemberProbe[],
  ): Generator<string> {
    const { machine, time } = this.#host.replica;
    const address = this.#host.config.standby?.of ?? other!.address;
    const unasked = probes.filter(({ answer }) => typeof answer === "string").map((probe) => probe.address);
    const successor = found instanceof SourceError || found?.role === "primary" ? undefined : found?.other;
    if (this.#isRunning(found, probes))
      yield successor === undefined
        ? `a cluster still runs at ${address}. Until it is stopped or fenced, two clusters take writes`
        : `${successor.address} has replaced ${address}. If it still runs, two clusters take writes`;
    else if (unasked.length > 0)
      yield `${unasked.join(", ")} could not be asked, and may still reach ${address}; make sure that it is stopped`;
    // Without the source's clock to compare with, only a person can check this cluster's clock.
    if (role !== "following" || machine.firstExpiryMs === Number.POSITIVE_INFINITY) return;
    const now = new Date(time.wallMs).toISOString();
    yield `keys will expire by this cluster's clock, which shows ${now}; correct it first if that is wrong`;
  }

  #clockProblemOf({ wallMs }: SourceState): string | undefined {
    const { machine, time } = this.#host.replica;
    return machine.firstExpiryMs === Number.POSITIVE_INFINITY
      ? undefined
      : problemOfClocks(time.wallMs, wallMs);
  }

  async #force({ epoch, obstacle, needsPurpose, isPromoting }: PromotionPlan, force: Force): Promise<void> {
    const { role, other } = this.#record;
    if (obstacle === undefined)
      throw cannotPromote(
        role === "fenced"
          ? `its successor ${other!.address} lives, and takes over; wait for that, or abort it there`
          : `the source ${other!.address} answers, so a promotion need lose nothing; run the command without --force`,
      );
    if (force === "unstated" && needsPurpose)
      throw cannotPromote(
        `a cluster still runs at ${other!.address}; force the promotion as a "failover" if that cluster is to fence ` +
          'itself, or as a "drill" if it is to keep serving',
      );
    if (force === "drill" && isPromoting)
      throw cannotPromote(
        'a switchover is under way, and a drill would leave the source fenced; run "kvraft standby promote --abort" first',
      );
    const purpose = force === "unstated" ? "failover" : force;
    await changeRole(
      this.#host,
      (record) => (record.epoch === epoch ? asForcedPrimary(this.#host, record, purpose) : undefined),
      true,
    );
  }

  /**
   * Runs a switchover: commits an attempt, fences the source, and waits. `Following` commits the new role when its feed
   * reaches the fence, also under another leader. Only an operator's request sets a fence.
   */
  async #handOver(epoch: number): Promise<void> {
    const { env, replica } = this.#host;
    if (this.#record.attempt === undefined) {
      // Catch up before fencing, so that writes stop only while the last few changes are copied.
      const problem = await this.#parts.reach();
      if (problem !== undefined) throw new ServiceError("ErrBusy", `${problem}; nothing was changed`);
      await changeRole(this.#host, (record) =>
        record.epoch === epoch && record.attempt === undefined ? { attempt: newId(env) } : undefined,
      );
    }
    const { attempt, other } = this.#record;
    if (this.#record.epoch !== epoch) return;
    assert(attempt !== undefined, "a source is fenced only under a committed attempt");
    try {
      const isWanted = (): boolean => this.#record.epoch === epoch;
      await this.#parts.source!.fence(attempt, this.#parts.own(), other!.clusterId, isWanted);
    } catch (error) {
      if (!(error instanceof SourceError)) throw error;
      if (error.trouble.kind === "unreachable") throw stillUnderWay(error.message);
      await changeRole(this.#host, (record) =>
        record.epoch === epoch ? { epoch: epoch + 1, ...withoutAttempt(record) } : undefined,
      );
      if (this.#record.role !== "primary") throw cannotPromote(error.message);
    }
    await pollUntil(env.clock, () => this.#record.epoch !== epoch || !replica.driver.isReady, 5, drainMsMax);
    if (this.#record.epoch === epoch)
      throw stillUnderWay("The source is fenced, and its last changes have not arrived yet");
  }
}

/** What the leader and the members that have answered find at `standby.of`. */
function allProbes(
  found: SourceState | SourceError | undefined,
  probes: readonly MemberProbe[],
): SourceProbe[] {
  return [toProbe(found), ...probes.flatMap(({ answer }) => (typeof answer === "string" ? [] : answer))];
}

/** Neither etcd nor a cluster that has taken the source's address yields to a failover. */
function mayFenceItself({ kind, clusterId }: OtherCluster, probes: readonly SourceProbe[]): boolean {
  return kind === "kvraft" && probes.some((probe) => probe.isRefused || probe.clusterId === clusterId);
}

function cannotPromote(why: string): ServiceError {
  return new ServiceError("ErrStandby", `Cannot promote: ${why}`);
}

function cannotAbort(why: string): ServiceError {
  return new ServiceError("ErrStandby", `Cannot abort: ${why}`);
}

function stillUnderWay(why: string): ServiceError {
  return new ServiceError(
    "ErrBusy",
    `${why}. The promotion is still under way, and the source may be fenced; run the command again, or with --abort`,
  );
}
