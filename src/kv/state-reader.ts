import type { Bytes } from "../lib/bytes.ts";
import type { ByteWriter } from "../lib/codec.ts";
import type { ColdRead } from "../lib/cold-read.ts";
import { KvraftError } from "../lib/error.ts";
import type { BootRow } from "../wire/admitted-boots.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import { historyLevel } from "../wire/feature-level.ts";
import { type ChangeOrigin, originFrom } from "../wire/history/origin.ts";
import type { KeyRecord } from "../wire/key-record.ts";
import { isAboutLeases, type RangeRead } from "../wire/range-read.ts";
import type { RoleRecord } from "../wire/standby/role-record.ts";
import type { Steps } from "./execution.ts";
import type { OutdatedRows } from "./expiry/expiry-index.ts";
import { Overdue } from "./expiry/overdue.ts";
import { ChangeFeed } from "./history/change-feed.ts";
import { writeChangePage } from "./history/change-page.ts";
import type { HistoryListener } from "./history/event-log.ts";
import { type Event, MissingEvents } from "./history/event-reader.ts";
import type { RowHead } from "./history/event-row.ts";
import { configurationKey, userKey, userKeysEnd } from "./keys.ts";
import { writeLeasePage } from "./lease/lease-page.ts";
import type { LeaseTable } from "./lease/lease-table.ts";
import { writePage } from "./page-writer.ts";
import { Deadline, Pin } from "./pinned/pin.ts";
import type { Result } from "./result.ts";
import type { SliceLimits } from "./scan.ts";
import type { FollowProgress } from "./standby/progress.ts";
import type { State, UsersListener } from "./state.ts";
import type { AtSequence } from "./state-store.ts";
import type { StoredBackupRecord } from "./stored-backup-record.ts";
import type { ReadonlyUserTable } from "./users/user-table.ts";

/** An iterator keeps the blocks that it has read until it is closed. */
const countedBytesMax = 4 * 1024 * 1024;

/** A large command whose changes are partly written. They have later revisions than `revision`, which readers still get. */
export interface Writing {
  readonly steps: Steps<Result>;
  readonly revision: number;
  /** `LeaseTable.lastSerial` before the command. */
  readonly lastSerial: number;
  readonly listener: HistoryListener | undefined;
}

/** Answers queries about the replicated state, and never changes it. It hides a revision that is partly written. */
export class StateReader {
  protected readonly state: State;
  protected writing: Writing | undefined;
  protected loading: Generator<undefined, void, undefined> | undefined;

  protected constructor(state: State) {
    this.state = state;
  }

  /**
   * Whether leases or idempotency keys are still being read. That can take a second, so an owner with an event loop calls
   * `continueLoading` in slices before it applies an entry. Otherwise the first command reads the rest.
   */
  get isLoading(): boolean {
    return this.loading !== undefined;
  }

  /**
   * The cluster's feature level: a number that says which commands and formats the log and the state may contain. Commands
   * raise the level, and it never falls.
   */
  get featureLevel(): FeatureLevel {
    return this.state.featureLevel;
  }

  /**
   * The revision of the database. It grows by 1 with each command that changes a key. An empty database has revision 1.
   */
  get revision(): number {
    return this.writing?.revision ?? this.state.revision;
  }

  /**
   * Whether a large command has written a part of its changes. Keys are read as they were before it. Leases must not be
   * read, and the state must not be saved, until `continueCommand` has returned the result. The owner spills the store
   * whenever its memtable is full meanwhile.
   */
  get isWriting(): boolean {
    return this.writing !== undefined;
  }

  /** Whether `leases` can be read: it is neither being loaded nor being changed by a large command. */
  get areLeasesWhole(): boolean {
    return this.loading === undefined && this.writing === undefined;
  }

  /** The oldest revision that can be read. The command `compact` raises it. */
  get compactRevision(): number {
    const { featureLevel, revision, compactRevision } = this.state;
    return featureLevel < historyLevel ? revision : compactRevision;
  }

  /** See `State.purgeIndex`. */
  get purgeIndex(): number {
    return this.state.purgeIndex;
  }

  /**
   * Returns the revision that was current at `timeMs`, or a slightly older one, but never less than `compactRevision`.
   * `timeMs` is a time on the lease clock, which all members share (replica/cluster-time.ts).
   */
  *revisionAt(timeMs: number): Steps<number> {
    if (this.state.events.lastChangeMs <= timeMs) return this.revision;
    return yield* this.#findRow((row) => row.timeMs <= timeMs);
  }

  /**
   * Returns the revision that was current at `wallMs`, or one that followed within the same row of events. Returns undefined
   * if the history does not reach that far back.
   */
  revisionAtWallTime(wallMs: number): number | undefined {
    const { compactRevision, revision } = this;
    // If no event is that old and nothing is compacted, return revision 1, the empty database.
    return (
      this.state.events.lastBegunBy(compactRevision, revision, wallMs) ??
      (compactRevision === 1 ? 1 : undefined)
    );
  }

  /**
   * Returns roughly when `revision` was written, in ms on the cluster's lease clock. `revision` must be between
   * `compactRevision` and the current revision.
   */
  timeOf(revision: number): number {
    return this.state.events.timeOf(revision) ?? this.clockMs;
  }

  /**
   * Returns the revision up to which the history must be compacted to shrink it to about `bytes` bytes. The result is never
   * below the revision of the last compaction (`compactRevision`).
   */
  revisionBeforeBytes(bytes: number): Steps<number> {
    const all = this.state.events.bytes;
    return this.#findRow((row) => all - row.bytesBefore >= bytes);
  }

  /** The head of the history's oldest row of events. Undefined if the history has no write. Throws as the store does. */
  get oldestRow(): RowHead | undefined {
    return this.compactRevision < this.revision
      ? this.state.events.headOf(this.compactRevision + 1)
      : undefined;
  }

  /** The size of all writes since the cluster began, as `history.bytes` counts it. */
  get eventBytes(): number {
    return this.state.events.bytes;
  }

  /** The time of the last applied command, in ms on the clock that the cluster uses to expire leases. Never goes back. */
  get clockMs(): number {
    return this.state.clockMs;
  }

  /**
   * The cluster's wall time minus its lease clock, in ms. The lease clock is the clock by which leases expire
   * (replica/cluster-time.ts). Only a `clock` command changes the offset, so all replicas agree on it.
   */
  get wallOffsetMs(): number {
    return this.state.wallOffsetMs;
  }

  /** The encoded list of the members, from the last configuration entry that was applied; undefined before the first one. */
  get configuration(): Bytes | undefined {
    return this.state.store.get(configurationKey);
  }

  /** Maps each node id to that node's latest boot (process start) that a leader has accepted. See admitted-boots.ts. */
  get boots(): ReadonlyMap<string, BootRow> {
    return this.state.boots;
  }

  /**
   * A counter that increases whenever the map `boots` (each node's last accepted process start) may have changed. It tells
   * callers when to read the map again.
   */
  get bootsChanges(): number {
    return this.state.bootsChanges;
  }

  /** See `State.incarnation`. It is settled as soon as there are `boots`. */
  get incarnation(): string | undefined {
    return this.state.incarnation;
  }

  get backups(): StoredBackupRecord {
    return this.state.backups;
  }

  get role(): RoleRecord {
    return this.state.role;
  }

  get progress(): FollowProgress {
    return this.state.progress;
  }

  /** About how many bytes of keys and values were ever written. Compactions do not lower it. */
  get historyBytes(): number {
    return this.state.events.bytes;
  }

  get leases(): Pick<
    LeaseTable,
    "size" | "all" | "first" | "get" | "keysOf" | "leaseOf" | "counts" | "attachedBytes"
  > {
    return this.state.leases;
  }

  get users(): ReadonlyUserTable {
    return this.state.users;
  }

  /** Registers the listener for changes of the users. It replaces the previous listener. */
  listenToUsers(listener: UsersListener): void {
    this.state.usersListener = listener;
  }

  /** A lower bound for the earliest expiry time of any key, in ms since 1970. Infinity when no key has a time to live. */
  get firstExpiryMs(): number {
    return this.state.expiries.firstMs;
  }

  /** Searches the expiry index for rows that the command `sweep` can remove. Begins at the first row without `from`. */
  findOutdated(from: Bytes | undefined, mayGoOn: () => boolean): OutdatedRows {
    const { expiries } = this.state;
    return expiries.findOutdated(from ?? expiries.walkFrom, mayGoOn);
  }

  /** How many keys this process has put and deleted. */
  get eventCounts(): { readonly puts: number; readonly deletions: number } {
    return this.state.events.counts;
  }

  /** Grows whenever rows are deleted that no compaction of the history accounts for. Not replicated. */
  get freedCount(): number {
    return this.state.expiries.removedCount + this.state.leases.counts.ended;
  }

  /** How many leases and times of keys were added. Not replicated. */
  get expiringCount(): number {
    return this.state.expiries.addedCount + this.state.leases.counts.granted;
  }

  /** Whether anything may be overdue at the lease time `leaseMs`. Reads nothing. At the time 0 nothing is. */
  isAnyDue(leaseMs: number): boolean {
    if (this.state.role.role !== "primary") return false;
    return leaseMs > 0 && (!this.areLeasesWhole || Overdue.at(this.state, leaseMs) !== undefined);
  }

  isOverdue(key: Bytes, leaseMs: number): boolean {
    return (
      this.#deadlineAt(leaseMs)?.hasPassed(this.state.store.getWholeHead(userKey(key), this.#shown)) === true
    );
  }

  /** Returns the present revision, for a read that must show nothing that is overdue at the lease time `leaseMs`. */
  pin(leaseMs: number): Pin {
    return new Pin(this.state, this.revision, this.#deadlineAt(leaseMs));
  }

  #deadlineAt(leaseMs: number): Deadline | undefined {
    if (!this.isAnyDue(leaseMs)) return undefined;
    const { lastSerial } = this.writing ?? this.state.leases;
    return new Deadline(this.state, { lastSerial, isWhole: this.areLeasesWhole }, leaseMs);
  }

  /** Runs `read`, which reads this state, without waiting for the disk. See `Store.withoutBlocking`. */
  withoutBlocking<Given, Found>(read: (given: Given) => Found, given: Given): Found | ColdRead {
    return this.state.store.withoutBlocking(read, given);
  }

  get(key: Bytes): Bytes | undefined {
    return this.state.store.get(userKey(key), this.#shown);
  }

  /** Returns a key's record: its value and its metadata, such as its revisions and its version count. */
  getRecord(key: Bytes): KeyRecord | undefined {
    return this.state.store.getRecord(userKey(key), this.#shown);
  }

  /** Returns the record that a key had at a revision. Requires a revision from `compactRevision` to the present one. */
  getRecordAt(key: Bytes, revision: number): KeyRecord | undefined {
    return this.state.store.getRecord(userKey(key), { sequence: revision });
  }

  /**
   * Counts the keys from `start` on, until it has visited `visitsMax` keys and tombstones, or `countedBytesMax` of their
   * names. Unlike the count of a page, it remembers nothing that writes would have to keep right.
   */
  countKeys(start: Bytes, visitsMax: number): { readonly count: number; readonly next: Bytes | undefined } {
    const iterator = this.state.store.newIterator({
      showsDeletions: true,
      readsHeads: true,
      reusesMemory: true,
      ...this.#shown,
    });
    try {
      let [count, bytes] = [0, 0];
      iterator.seek(userKey(start));
      const before = iterator.surveyed ?? 0;
      for (
        let visits = 0;
        iterator.valid() && iterator.compareKey(userKeysEnd) < 0;
        visits++, iterator.next()
      ) {
        const key = iterator.key();
        const passed = visits + (iterator.surveyed ?? 0) - before;
        if (passed >= visitsMax || bytes >= countedBytesMax) return { count, next: key.slice(1) };
        bytes += key.length;
        if (!iterator.isDeleted()) count++;
      }
      return { count, next: undefined };
    } finally {
      iterator.close();
    }
  }

  /** Registers the listener for future changes of keys. It replaces the previous listener. */
  listen(listener: HistoryListener): void {
    this.state.events.listener = listener;
  }

  /**
   * Writes one page of a range read to `output`. The requested revision must be 0 (the current state), or lie between
   * `compactRevision` and the current revision. `leaseMs` is the current time on the cluster's lease clock. It is used only
   * when leases are read, to compute their remaining time.
   */
  writePage(output: ByteWriter, read: RangeRead, limits: SliceLimits, leaseMs = this.clockMs): void {
    if (isAboutLeases(read)) return writeLeasePage(output, this.state, read, limits, leaseMs);
    const { store, featureLevel, revision } = this.state;
    // Feature level 1 does not allow reads of past revisions, so hide the old versions that the store may still have.
    if (featureLevel < historyLevel) store.raiseHistoryFloor(revision);
    const pinned = read.revision === 0 ? { ...read, revision: this.revision } : read;
    if (read.reads === "changes") writeChangePage(output, this.state, pinned, this.compactRevision, limits);
    else writePage(output, store, pinned, revision, limits, this.originOf);
  }

  /** Returns when and by whom a revision was made, as far as the history knows. Throws as the store does. */
  readonly originOf = (revision: number): ChangeOrigin => {
    const { events, users } = this.state;
    const found =
      revision > this.compactRevision && revision <= this.revision ? events.authorOf(revision) : undefined;
    return found === undefined ? {} : originFrom(users, found.wallMs, found.principal);
  };

  /**
   * Yields the events from `revision` up to the current revision, or from a later `part` of it. Requires `hasEventsOf`. The
   * generator pins files of the store, so run it to the end or call its `return`. Throws a KvraftError (CORRUPTION) if
   * events are missing.
   */
  eventsFrom(revision: number, part = 0): Generator<Event, void, undefined> {
    return this.state.events.between({ revision, part }, this.revision);
  }

  /** Opens a feed, which the caller must close. `holding` is called when it should be read soon, to free what it holds. */
  openFeed(holding: () => void): ChangeFeed {
    return new ChangeFeed(this.state, holding);
  }

  get feedsPinObsoleteFiles(): boolean {
    return [...this.state.feeds].some((feed) => feed.pinsObsoleteFiles);
  }

  /** Makes the feeds give up the merged files that they keep. See `ChangeFeed.evict`. */
  evictFeeds(): void {
    for (const feed of this.state.feeds) feed.evict();
  }

  /** From now on, feeds tell the exact times of recent revisions. */
  keepExactTimes(): void {
    this.state.events.keepExactTimes();
  }

  /** Whether the events of `revision` can be read. Those of `compactRevision` can, unless the history begins there. */
  hasEventsOf(revision: number): boolean {
    if (revision !== this.compactRevision) return revision > this.compactRevision;
    const events = this.eventsFrom(revision);
    try {
      return events.next().done !== true;
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      // Do not mistake a corrupt file for a compaction. The later read of the events reports the corruption.
      return !(error instanceof MissingEvents);
    } finally {
      events.return();
    }
  }

  *#findRow(isOld: (row: RowHead) => boolean): Steps<number> {
    const { events, compactRevision } = this.state;
    const found = yield* events.findLast(compactRevision + 1, this.revision, isOld);
    return Math.max(this.compactRevision, found ?? 0);
  }

  get #shown(): AtSequence | undefined {
    return this.writing && { sequence: this.writing.revision };
  }
}
