import { noDeadlineMs } from "../kv/lease/lease-rows.ts";
import type { RoleRecord } from "../kv/standby/role-record.ts";
import type { StandbyAnswers } from "../kv/standby/standby-messages.ts";
import type { OtherCluster, PromotionPlan } from "../lib/standby-status.ts";
import { roundedAge } from "../lib/text.ts";
import { newId } from "../replica/folder/ids.ts";
import { problemOfSource } from "./following.ts";
import { changeRole, type StandbyHost, StandbyRefusal, sleep, withoutAttempt } from "./host.ts";
import { SourceError, type SourceState, type StandbySource, stateOrFailureOf } from "./source.ts";

/** The leader waits so long for the last changes of a fenced source. It goes on also when nobody waits any more. */
const drainMsMax = 10_000;
/** Keys would expire by this much too early or too late. */
const clocksApartMsMax = 5_000;

export interface PromotionParts {
  readonly source: StandbySource | undefined;
  readonly own: () => OtherCluster;
  readonly lagMs: () => number | undefined;
  /** See `Standby.reach`. */
  readonly reach: () => Promise<string | undefined>;
}

/** The operator's requests that change the role. Each can be repeated. They run on the leader. */
export class Promotion {
  readonly #host: StandbyHost;
  readonly #parts: PromotionParts;

  constructor(host: StandbyHost, parts: PromotionParts) {
    this.#host = host;
    this.#parts = parts;
  }

  async plan(): Promise<PromotionPlan> {
    await this.#host.catchUp();
    const { machine, members } = this.#host.replica;
    const record = this.#record;
    const { role, epoch, other, attempt } = record;
    const { source } = this.#parts;
    const found = role === "primary" || source === undefined ? undefined : await stateOrFailureOf(source);
    const obstacle = role === "primary" ? "This cluster is a primary already" : this.#obstacle(record, found);
    const lagMs = this.#parts.lagMs();
    const { reserved, list } = members.inForce;
    const missing = reserved.length + list.filter((each) => each.role === "learner" && each.wantsVote).length;
    return {
      ...{ role, epoch, revision: machine.revision },
      ...(other && { other }),
      ...(lagMs !== undefined && { lagMs }),
      ...(role === "following" && attempt !== undefined && { isPromoting: true }),
      ...(obstacle !== undefined && { obstacle }),
      warnings: [
        ...(missing > 0
          ? [`${missing} of its servers have not become voters yet, so it bears fewer failures`]
          : []),
        ...(obstacle === undefined || role === "primary" ? [] : this.#warningsOfForce(record, found)),
      ],
    };
  }

  async promote(epoch: number, isForced: boolean): Promise<PromotionPlan> {
    const { role, obstacle, isPromoting, epoch: found } = await this.plan();
    if (role === "primary" && found === epoch) throw cannotPromote("this cluster is a primary already");
    if (found === epoch && this.#record.epoch === epoch) {
      if (isForced) await this.#force(epoch, obstacle);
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

  /** The new epoch comes first: from then on no leader can finish the attempt, so its fence may go. */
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
      // A request to promote may still be on its way.
      return { epoch: record.epoch + 1, ...withoutAttempt(record) };
    });
    const { source } = this.#parts;
    const { withdrawn } = this.#record;
    if (source === undefined || withdrawn.length === 0) return { wasPromoting };
    try {
      const fences = (await source.describe()).fences.filter((fence) => withdrawn.includes(fence));
      for (const fence of fences) await source.lift(fence);
      return { wasPromoting: wasPromoting || fences.length > 0 };
    } catch (error) {
      if (!(error instanceof SourceError)) throw error;
      return { wasPromoting, liftProblem: error.message };
    }
  }

  async detach(isForced: boolean): Promise<StandbyAnswers["detach"]> {
    await this.#host.catchUp();
    if (!isForced && this.inheritedLeases > 0) await this.#checkEtcdIsStopped();
    const leases = this.inheritedLeases;
    await changeRole(this.#host, ({ role, other, trouble }) => {
      if (role === "primary") return (other ?? trouble) && { other: undefined, trouble: undefined };
      throw new StandbyRefusal(
        "ErrStandby",
        "Cannot detach the old primary: this cluster is no primary; promote it first",
      );
    });
    return { leases };
  }

  /** How many leases of etcd nobody has renewed here. */
  get inheritedLeases(): number {
    const { role, other } = this.#record;
    let count = 0;
    if (role === "primary" && other?.kind === "etcd")
      for (const { deadlineMs } of this.#host.replica.machine.leases.all())
        count += Number(deadlineMs === noDeadlineMs);
    return count;
  }

  get #record(): RoleRecord {
    return this.#host.replica.machine.role;
  }

  /** Without the setting nobody can ask etcd, so the operator's word counts. */
  async #checkEtcdIsStopped(): Promise<void> {
    const { source } = this.#parts;
    if (source === undefined) return;
    const { address, clusterId } = this.#record.other!;
    const found = await stateOrFailureOf(source);
    // This cluster may have taken over the address of etcd.
    const runs = found instanceof SourceError ? isRefusal(found) : found.clusterId === clusterId;
    if (!runs) return;
    throw new StandbyRefusal(
      "ErrStandby",
      `Cannot detach the old primary: etcd at ${address} still answers. A forgotten client can renew its lease there ` +
        "while it expires here, so a lock could have two holders. Stop etcd, or add --force if no client uses it",
    );
  }

  /** `found` is undefined without the setting. */
  #obstacle(record: RoleRecord, found: SourceState | SourceError | undefined): string | undefined {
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
  ): Generator<string> {
    const { machine, time } = this.#host.replica;
    if (mayTakeWrites(found))
      yield `a cluster still runs at ${other!.address}. Unless you stop it first, two clusters take writes`;
    // Without the source, only a person can check the clock.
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

  async #force(epoch: number, obstacle: string | undefined): Promise<void> {
    const { role, other } = this.#record;
    if (obstacle === undefined)
      throw cannotPromote(
        role === "fenced"
          ? `its successor ${other!.address} lives, and takes over; wait for that, or abort it there`
          : `the source ${other!.address} answers, so a promotion need lose nothing; run the command without --force`,
      );
    const fields = { role: "primary", attempt: undefined, trouble: undefined } as const;
    await changeRole(this.#host, (record) => (record.epoch === epoch ? fields : undefined), true);
  }

  /** `Following` commits the role when it meets the fence, also under another leader. Only a request sets a fence. */
  async #handOver(epoch: number): Promise<void> {
    const { env, replica } = this.#host;
    if (this.#record.attempt === undefined) {
      // The writes stop only for what comes from now on.
      const problem = await this.#parts.reach();
      if (problem !== undefined) throw new StandbyRefusal("ErrBusy", `${problem}; nothing was changed`);
      await changeRole(this.#host, (record) =>
        record.epoch === epoch && record.attempt === undefined ? { attempt: newId(env) } : undefined,
      );
    }
    const { attempt, other } = this.#record;
    if (this.#record.epoch !== epoch) return;
    try {
      await this.#parts.source!.fence(attempt!, this.#parts.own(), other!.clusterId);
    } catch (error) {
      if (!(error instanceof SourceError)) throw error;
      if (error.trouble.kind === "unreachable") throw stillUnderWay(error.message);
      await changeRole(this.#host, (record) =>
        record.epoch === epoch ? { epoch: epoch + 1, ...withoutAttempt(record) } : undefined,
      );
      if (this.#record.role !== "primary") throw cannotPromote(error.message);
    }
    const untilMs = env.clock.monotonicMs() + drainMsMax;
    while (this.#record.epoch === epoch) {
      if (!replica.driver.isReady || env.clock.monotonicMs() > untilMs)
        throw stillUnderWay("The source is fenced, and its last changes have not arrived yet");
      await sleep(env.clock, 5);
    }
  }
}

export function problemOfClocks(ownMs: number, sourceMs: number | undefined): string | undefined {
  const apartMs = sourceMs === undefined ? 0 : Math.abs(ownMs - sourceMs);
  if (apartMs <= clocksApartMsMax) return undefined;
  return (
    `The two clusters' clocks are ${roundedAge(apartMs)} apart, so keys would expire at the wrong time after a ` +
    "promotion; correct them"
  );
}

function mayTakeWrites(found: SourceState | SourceError | undefined): boolean {
  return found instanceof SourceError ? isRefusal(found) : found?.role === "primary";
}

/** A cluster that refuses the standby runs, too. */
function isRefusal({ trouble }: SourceError): boolean {
  return trouble.kind !== "unreachable";
}

function cannotPromote(why: string): StandbyRefusal {
  return new StandbyRefusal("ErrStandby", `Cannot promote: ${why}`);
}

function cannotAbort(why: string): StandbyRefusal {
  return new StandbyRefusal("ErrStandby", `Cannot abort: ${why}`);
}

function stillUnderWay(why: string): StandbyRefusal {
  return new StandbyRefusal(
    "ErrBusy",
    `${why}. The promotion is still under way, and the source may be fenced; run the command again, or with --abort`,
  );
}
