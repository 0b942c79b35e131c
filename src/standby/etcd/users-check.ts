import type { FeedStart } from "../../api/calls/feed.ts";
import type { StateChange } from "../../wire/history/state-change.ts";
import type { UserRow } from "../../wire/users/user-rows.ts";
import { type FeedReader, SourceError } from "../source.ts";
import {
  mergeUsers,
  metaOf,
  namesOfRows,
  noNames,
  plainRowsOf,
  rowsOfTable,
  type SnapshotUsers,
  type UsersState,
} from "./etcd-users.ts";
import { tellsRevocations, type UsersReader } from "./users-reader.ts";

export interface UsersCheckOwner {
  /** Throws if the feed has failed or is closed. */
  checkOpen(): void;
  /** Called when there are new users to take, or when more keys may pass to the standby. */
  usersChecked(): void;
}

/** Sends changes of the users before later keys, so that nobody reads a key that was written after a right was revoked. */
export class UsersCheck {
  /** The version stamp of the users that were taken last. */
  stamp: number | undefined;
  /** Whether the standby's users, together with the change that waits to be taken, have been checked against etcd. */
  isChecked = false;
  readonly #etcd: UsersReader;
  readonly #reader: FeedReader;
  readonly #owner: UsersCheckOwner;
  readonly #clusterId: string;
  #checkedRevision = 0;
  /** The newest users, which the standby may not have applied yet. */
  #rows: readonly UserRow[] | undefined;
  #news: { readonly change: StateChange; readonly stamp: number | undefined } | undefined;
  /** etcd's log index after the last check's own entries. While the index stays there, the users cannot have changed. */
  #askedIndex: number | undefined;
  #isSeedOutdated = false;
  #lastCheck: Promise<void> = Promise.resolve();
  #openChecks = 0;

  constructor(etcd: UsersReader, from: FeedStart, reader: FeedReader, owner: UsersCheckOwner) {
    this.stamp = from.position.usersStamp;
    this.#etcd = etcd;
    this.#reader = reader;
    this.#owner = owner;
    this.#clusterId = from.clusterId;
  }

  /** The newest revision that may reach the standby now. */
  get revisionMax(): number {
    return this.#news === undefined ? this.#checkedRevision : 0;
  }

  /** Whether another check would raise `revisionMax`. */
  get awaitsCheck(): boolean {
    return this.isChecked && this.#openChecks === 0 && this.#news === undefined && !this.#isSeedOutdated;
  }

  /** Returns the change of the users, if there is one. */
  take(): StateChange[] {
    const news = this.#news;
    if (news === undefined) return [];
    [this.stamp, this.#news] = [news.stamp, undefined];
    return [news.change];
  }

  /** Checks whether etcd's users have changed. `index` is etcd's latest log index, if known. Rejects with a SourceError. */
  check(index?: number, newFences: readonly string[] = []): Promise<void> {
    this.#openChecks++;
    this.#lastCheck = this.#lastCheck
      .then(() => this.#check(index, newFences))
      .then(() => {
        this.#openChecks--;
        this.#owner.usersChecked();
      });
    return this.#lastCheck;
  }

  async #check(index: number | undefined, newFences: readonly string[]): Promise<void> {
    if (this.#isSeedOutdated || (index !== undefined && index === this.#askedIndex && newFences.length === 0))
      return;
    const state = await this.#etcd.current(this.#clusterId);
    this.#askedIndex = index === undefined ? undefined : index + state.entries;
    const table = this.#reader.users();
    if (table === undefined) return this.#checkForSeed(state);
    const before = this.#rows ?? rowsOfTable(table);
    if (this.#isDue(state, before, newFences)) {
      if (state.isEnabled || metaOf(before).isEnabled) this.#checkedRevision = 0;
      else this.#pass(state);
      this.#owner.usersChecked();
      await this.#read(state, before, newFences);
    } else this.#etcd.obstacle = undefined;
    this.#pass(state);
  }

  #isDue(
    { isEnabled, stamp, names }: UsersState,
    before: readonly UserRow[],
    newFences: readonly string[],
  ): boolean {
    if (stamp !== undefined) return stamp !== (this.#news === undefined ? this.stamp : this.#news.stamp);
    const isTurnedOn = isEnabled && !metaOf(before).isEnabled;
    return isTurnedOn || names !== namesOfRows(before) || (newFences.length > 0 && names !== noNames);
  }

  async #read(state: UsersState, before: readonly UserRow[], newFences: readonly string[]): Promise<void> {
    let found: SnapshotUsers;
    try {
      found = await this.#etcd.read(this.#clusterId, state, newFences, () => this.#owner.checkOpen());
    } catch (error) {
      const isHarmless = !state.isEnabled && !metaOf(before).isEnabled;
      if (!(error instanceof SourceError && error.trouble.kind === "halted" && isHarmless)) throw error;
      [this.#etcd.obstacle, this.#askedIndex] = [error.message, undefined];
      return;
    }
    this.#etcd.obstacle = found.problem;
    if (found.problem === undefined) return this.#tell(mergeUsers(before, found.rows), found.stamp);
    if (found.isEnabled) throw new SourceError("halted", found.problem);
    if (state.stamp === undefined) this.#askedIndex = undefined;
    // Store no stamp, so that each later leader finds the problem again.
    if (metaOf(before).isEnabled) this.#tell(mergeUsers(before, found.rows), undefined);
  }

  #tell(rows: readonly UserRow[], stamp: number | undefined): void {
    this.#rows = rows;
    this.#news = { change: { kind: "users", rows: plainRowsOf(rows) }, stamp };
  }

  /**
   * The check during a seed, whose feed cannot send users. After the users have changed, the seed's feed passes no more
   * keys, and leaves them to the standby's own feed.
   */
  #checkForSeed(state: UsersState): void {
    this.#etcd.stateOfSeed ??= state;
    this.#isSeedOutdated = tellsRevocations(state) && state.stamp !== this.#etcd.stateOfSeed.stamp;
    if (this.#isSeedOutdated) [this.#checkedRevision, this.isChecked] = [0, true];
    else this.#pass(state);
  }

  #pass(state: UsersState): void {
    this.#checkedRevision = tellsRevocations(state) ? state.revision : Number.POSITIVE_INFINITY;
    this.isChecked = true;
  }
}
