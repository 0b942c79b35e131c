import { code, EtcdError, errors } from "../../../../../src/etcd-format/errors.ts";
import { alarmAction, corruptAlarm, spaceAlarm } from "../../../../../src/standby/etcd/alarm-list.ts";

/** The id of etcd's one member. */
export const etcdMemberId = 1n;
const growingWrites = ["Put", "Txn", "LeaseGrant"];

/**
 * The alarms of the model of etcd. Before 3.6, one guard stands for all of them: the first alarm of a kind replaces it, and
 * the end of the last alarm of a kind removes it.
 */
export class EtcdAlarms {
  readonly corrupt = new Set<bigint>();
  readonly noSpace = new Set<bigint>();
  readonly #hasOneGuard: () => boolean;
  #guard: number | undefined;

  constructor(hasOneGuard: () => boolean) {
    this.#hasOneGuard = hasOneGuard;
  }

  get list(): { memberID: bigint; alarm: number }[] {
    return [spaceAlarm, corruptAlarm].flatMap((alarm) =>
      Array.from(this.#idsOf(alarm), (memberID) => ({ memberID, alarm })),
    );
  }

  /** Whether etcd refuses all writes. */
  get isFenced(): boolean {
    return this.#hasOneGuard() ? this.#guard === corruptAlarm : this.corrupt.size > 0;
  }

  /** Whether etcd refuses the writes that need space. */
  get isCapped(): boolean {
    return this.#hasOneGuard() ? this.#guard === spaceAlarm : this.noSpace.size > 0;
  }

  /** Throws etcd's error if a guard stops this write. */
  admit(method: string): void {
    if (this.isFenced) throw new EtcdError(code.dataLoss, "etcdserver: corrupt cluster");
    if (this.isCapped && growingWrites.includes(method)) throw errors.noSpace;
  }

  /** Returns whether etcd names the alarm in its answer. */
  change(action: number, memberID: bigint, alarm: number): boolean {
    const ids = this.#idsOf(alarm);
    if (action === alarmAction.activate) {
      if (ids.size === 0) this.#guard = alarm;
      ids.add(memberID);
      return true;
    }
    if (!ids.delete(memberID)) return false;
    if (ids.size === 0) this.#guard = undefined;
    return true;
  }

  /** A start builds the guard from the list. */
  restore(): void {
    this.#guard = this.list.at(-1)?.alarm;
  }

  #idsOf(alarm: number): Set<bigint> {
    return alarm === corruptAlarm ? this.corrupt : this.noSpace;
  }
}
