import { pollUntil } from "../../env/tasks/waits.ts";
import { LastingHalt, SourceError } from "../source.ts";
import type { EtcdMembers } from "./etcd-members.ts";
import { type SnapshotUsers, stampedStateOf, type UsersState, usersStateOf } from "./etcd-users.ts";
import { answerMsMax, type MemberLink } from "./member-link.ts";
import type { ScratchPlace } from "./scratch-files.ts";
import { usersFrom } from "./snapshots.ts";

/**
 * The shortest time between two requests for the users' state, because each request is an entry in etcd's log. All batches
 * and reads within this time share one request.
 */
const questionPauseMs = 20;
/**
 * While authentication is enabled, the cluster's version is cached for this long. To downgrade to 3.4, an operator would
 * have to disable authentication, delete all users, and replace a member.
 */
const versionMsMax = 1_000;
/**
 * How long the users of a snapshot are reused without a stamp. Only a new snapshot shows that users which could not be
 * imported have been corrected under the same names.
 */
const unstampedMsMax = 300_000;
const appliedCheckMs = 5;

/** Asks etcd for its users, for all feeds and reads of this process. */
export class UsersReader {
  /** Why the standby lacks etcd's users, although it follows etcd's keys. */
  obstacle: string | undefined;
  /** etcd's answer to the last request. */
  state: UsersState | undefined;
  /** etcd's first answer since the seed's feed was opened. The seed's users are at least as new as this answer. */
  stateOfSeed: UsersState | undefined;
  readonly #members: EtcdMembers;
  readonly #place: ScratchPlace;
  /** The next request, which has not been sent yet, so that new callers can share it. */
  #next: { readonly clusterId: string; readonly answer: Promise<UsersState> } | undefined;
  #nextAtMs = Number.NEGATIVE_INFINITY;
  #versionKnown: { readonly link: MemberLink; readonly untilMs: number } | undefined;
  /** The users of the last snapshot, and the fence for which that snapshot was taken. */
  #read: { readonly users: SnapshotUsers; readonly atMs: number; readonly fence?: string } | undefined;
  #seeded: SnapshotUsers | undefined;

  constructor(members: EtcdMembers, place: ScratchPlace) {
    this.#members = members;
    this.#place = place;
  }

  /** Reads the state of etcd's users linearizably. */
  current(clusterId: string): Promise<UsersState> {
    if (this.#next?.clusterId !== clusterId) this.#next = { clusterId, answer: this.#ask(clusterId) };
    return this.#next.answer;
  }

  /** Throws if authentication is enabled, and a seed cannot copy the users. The halt lasts until etcd's users change. */
  checkForSeed(clusterId: string, users: SnapshotUsers): void {
    if (users.problem === undefined || !users.isEnabled) return;
    this.#read = { users, atMs: this.#members.clock.monotonicMs() };
    throw new LastingHalt(
      users.problem,
      async () => this.#knownAt(await this.current(clusterId), []) !== undefined,
    );
  }

  seeded(users: SnapshotUsers): void {
    this.#seeded = users;
    this.#read = { users, atMs: this.#members.clock.monotonicMs() };
  }

  /**
   * Returns the users of `state` or newer users, if possible without a new snapshot. Without a stamp, a promotion needs the
   * users of a snapshot that was taken for one of its `fences`. `progress` throws to cancel.
   */
  async read(
    clusterId: string,
    state: UsersState,
    fences: readonly string[],
    progress: () => void,
  ): Promise<SnapshotUsers> {
    const { clock } = this.#members;
    const known = this.#knownAt(state, fences);
    if (known !== undefined) return known;
    const users = await usersFrom(this.#members, this.#place, clusterId, progress);
    this.#read = { users, atMs: clock.monotonicMs(), ...(fences.length > 0 && { fence: fences[0]! }) };
    return users;
  }

  /**
   * Resolves when the standby has applied every revocation that etcd had made before the call. Calls `hurry` if a revocation
   * is missing. `appliedStamp` returns undefined while the standby has the users of its seed.
   */
  async awaitApplied(
    clusterId: string,
    appliedStamp: () => number | undefined,
    hurry: () => void,
  ): Promise<void> {
    if (this.state !== undefined && !tellsRevocations(this.state)) return;
    const state = await this.current(clusterId);
    const isApplied = (): boolean => (appliedStamp() ?? this.#seeded?.stamp ?? 0) >= state.stamp!;
    if (!tellsRevocations(state) || isApplied()) return;
    hurry();
    if (!(await pollUntil(this.#members.clock, isApplied, appliedCheckMs, answerMsMax)))
      throw new SourceError(
        "unreachable",
        "etcd's users have changed, and the standby has not read them yet",
      );
  }

  /** Returns the users of the last snapshot, unless a new snapshot may have others. */
  #knownAt(state: UsersState, fences: readonly string[]): SnapshotUsers | undefined {
    if (this.#read === undefined) return undefined;
    const { users, atMs, fence = "" } = this.#read;
    const isAlike = users.names === state.names && (users.isEnabled || !state.isEnabled);
    const ageMs = this.#members.clock.monotonicMs() - atMs;
    const isRecent = fences.length > 0 ? fences.includes(fence) : ageMs < unstampedMsMax;
    return (state.stamp === undefined ? isAlike && isRecent : users.stamp === state.stamp)
      ? users
      : undefined;
  }

  async #ask(clusterId: string): Promise<UsersState> {
    const { clock } = this.#members;
    const pauseMs = this.#nextAtMs - clock.monotonicMs();
    await (pauseMs > 0 ? this.#members.scope.sleep(pauseMs) : undefined);
    const nowMs = clock.monotonicMs();
    [this.#next, this.#nextAtMs] = [undefined, nowMs + questionPauseMs];
    const state = await this.#members.askCluster(clusterId, async (link) => {
      const known = this.#versionKnown;
      if (known?.link === link && clock.monotonicMs() < known.untilMs && tellsRevocations(this.state!))
        return stampedStateOf(link);
      this.state = await usersStateOf(link);
      this.#versionKnown = { link, untilMs: nowMs + versionMsMax };
      return this.state;
    });
    this.state = state;
    return state;
  }
}

/** Whether etcd has rights that it could revoke, and a stamp that shows in one request whether they have changed. */
export function tellsRevocations({ isEnabled, stamp }: UsersState): boolean {
  return isEnabled && stamp !== undefined;
}
