import type { StateChange } from "../../kv/history/state-change.ts";
import type { UserRow } from "../../kv/users/user-rows.ts";
import type { FeedReader, FeedStart } from "../../standby/source.ts";
import { type EtcdMembers, newestRevision } from "./etcd-members.ts";
import { compactRevisionOf, type EtcdState, stateOf } from "./etcd-state.ts";
import {
  mergeUsers,
  metaOf,
  plainRowsOf,
  rowsOfTable,
  type SnapshotUsers,
  usersStateOf,
} from "./etcd-users.ts";
import { LeaseList } from "./lease-list.ts";
import type { MemberLink } from "./member-link.ts";

/** What etcd was like at one moment, besides its keys. The changes may follow only the keys up to its revision. */
export interface Survey extends EtcdState {
  readonly atMs: number;
  readonly compactRevision: number;
  readonly changes: readonly StateChange[];
  /** Whether the standby has all leases and users with it. Not so while it is being seeded. */
  readonly isComplete: boolean;
}

export interface SurveyOwner {
  readonly members: EtcdMembers;
  /**
   * Returns the users of a snapshot. It is a new one, unless the last one has `stamp`, or was taken for one of `fences`.
   * `progress` throws to end the work.
   */
  usersFor(
    stamp: number | undefined,
    fences: readonly string[],
    progress: () => void,
  ): Promise<SnapshotUsers>;
}

export interface UsersNews {
  readonly change: StateChange;
  readonly stamp: number;
}

/** Hears of the users, which need not wait for the keys. */
export interface UsersSink {
  /** No key should reach the standby until the next call of `usersChecked`, because someone may have lost a right to it. */
  holdKeys(): void;
  usersChecked(news: UsersNews | undefined): void;
  /** Throws if the work should end. */
  checkOpen(): void;
}

/** Asks etcd for all that its watch does not tell. Each survey must reach the standby before the next one is taken. */
export class Surveys {
  readonly leases = new LeaseList();
  readonly #owner: SurveyOwner;
  readonly #reader: FeedReader;
  readonly #sink: UsersSink;
  readonly #clusterId: string;
  #compactRevision = 1;
  /** The fences of the last complete survey. */
  #fences = "";
  /** The users that were told last. The standby may not have applied them yet. */
  #users: readonly UserRow[] | undefined;
  #usersStamp: number | undefined;
  /** Asking for the users makes entries in etcd's log. While those are the last ones, the users cannot have changed. */
  #askedIndex: number | undefined;

  constructor(owner: SurveyOwner, { clusterId, position }: FeedStart, reader: FeedReader, sink: UsersSink) {
    this.#usersStamp = position.usersStamp;
    this.#owner = owner;
    this.#clusterId = clusterId;
    this.#reader = reader;
    this.#sink = sink;
  }

  async take(): Promise<Survey> {
    const { clock } = this.#owner.members;
    const table = this.#reader.users();
    const used = this.leases.takeUsed();
    const [atMs, state] = [clock.monotonicMs(), await this.#ask(stateOf)];
    const fences = state.fences.join();
    const hasNewFence = fences !== "" && fences !== this.#fences;
    this.#sink.usersChecked(
      table &&
        (await this.#checkUsers(
          this.#users ?? rowsOfTable(table),
          state.index,
          hasNewFence ? state.fences : [],
        )),
    );
    const { leases, compactRevision, revision } = await this.#ask(async (link) => {
      // A member lists its own copy of the leases.
      await newestRevision(link);
      const [leases, compactRevision] = await Promise.all([
        table && this.leases.read(link, hasNewFence, used),
        compactRevisionOf(link, this.#compactRevision, clock),
      ]);
      // The keys of a lease that has left the list are deleted by this revision.
      return { leases, compactRevision, revision: await newestRevision(link) };
    });
    leases?.keep();
    if (table !== undefined) this.#fences = fences;
    this.#compactRevision = compactRevision;
    const changes = leases?.changes ?? [];
    return { ...state, revision, atMs, compactRevision, changes, isComplete: table !== undefined };
  }

  async #checkUsers(
    before: readonly UserRow[],
    index: number,
    newFences: readonly string[],
  ): Promise<UsersNews | undefined> {
    if (index === this.#askedIndex && newFences.length === 0) return undefined;
    const { isEnabled, stamp, entries } = await this.#ask(usersStateOf);
    this.#askedIndex = index + entries;
    const isTurnedOn = isEnabled && !metaOf(before).isEnabled;
    const isDue = stamp === undefined ? isTurnedOn || newFences.length > 0 : stamp !== this.#usersStamp;
    if (!isDue) return undefined;
    if (isEnabled) this.#sink.holdKeys();
    const found = await this.#owner.usersFor(stamp, newFences, () => this.#sink.checkOpen());
    this.#users = mergeUsers(before, found.rows);
    this.#usersStamp = found.stamp;
    return { change: { kind: "users", rows: plainRowsOf(this.#users) }, stamp: found.stamp };
  }

  #ask<Answer>(work: (link: MemberLink) => Promise<Answer>): Promise<Answer> {
    return this.#owner.members.askCluster(this.#clusterId, work);
  }
}
