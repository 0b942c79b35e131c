import type { FeedStart } from "../api/calls/feed.ts";
import type { RecordPage, SideSummary } from "../api/calls/standby.ts";
import type { StandbySettings } from "../config/config.ts";
import type { Env } from "../env/env.ts";
import type { ReadonlyUserTable } from "../kv/users/user-table.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { ClusterRole, OtherCluster, Trouble, TroubleKind } from "../lib/standby-status.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import type { StateChange } from "../wire/history/state-change.ts";
import type { RoleRecord } from "../wire/standby/role-record.ts";
import type { SourcePosition } from "../wire/standby/source-position.ts";

/**
 * The cluster that a standby follows: kvraft or etcd. Creating a source opens no connection. Each call ends in a bounded
 * time, and fails with a `SourceError`. After a failure, the next call tries another member.
 *
 * A *mark* is a number that rises with the source's changes: the log index of kvraft, or the revision of etcd.
 */
export interface StandbySource {
  /** Warnings about the source that do not stop the standby. Only the leader's feed finds them. */
  readonly warnings?: readonly string[];
  /** Why the standby must not be promoted, although it follows this source. Only the leader's feed finds the reason. */
  readonly obstacle?: string | undefined;
  /** Present only if the source is etcd. */
  readonly oldEtcd?: OldEtcd;
  /** Reads the source's state linearizably. The call also works while the source is fenced. */
  describe(): Promise<SourceState>;
  /** A cheaper `describe` for the standby's linearizable reads. `fences` may be slightly stale if they are costly to ask. */
  present(): Promise<Pick<SourceState, "clusterId" | "role" | "fences" | "mark">>;
  /** Resolves with the oldest revision that the source keeps, or 0 if it does not tell. */
  compactRevision(): Promise<number>;
  /** Opens a change feed at `from`, or else at the present. The feed fails if the source is not `from.clusterId`. */
  openFeed(from: FeedStart | undefined, reader: FeedReader): SourceFeed;
  /**
   * Fetches a snapshot. `directory` is a directory for temporary files, which the caller empties. `progress` throws to
   * cancel.
   */
  snapshot(
    directory: string,
    progress: (stage: string, done: number, total: number) => void,
  ): Promise<SourceSnapshot>;
  /** Reads about a megabyte of records at `revision`, from the key `start` on. */
  page(revision: number, start: Bytes): Promise<SourcePage>;
  /**
   * Stops the writes of the source, if the source is the cluster `clusterId`. The call is safe to repeat. Open feeds soon
   * report the fence. Fencing etcd needs several calls first, and is skipped if `isWanted` has become false meanwhile.
   */
  fence(attempt: string, successor: OtherCluster, clusterId: string, isWanted?: () => boolean): Promise<void>;
  /** Lifts the fence of `attempt`, if the source has that fence. Other fences stay. */
  lift(attempt: string): Promise<void>;
  /** Describes the last write of a kvraft source. */
  summarize?(): Promise<SideSummary>;
  /** Fails all calls and feeds. */
  close(): void;
}

/**
 * The extra calls that a promotion and the new primary make to etcd, whose fence is weak. They fail with a `SourceError`.
 */
export interface OldEtcd {
  /** Returns warnings for the operator about what a fence of this etcd would not prevent. */
  fenceRisks(hasUsers: boolean): Promise<string[]>;
  /**
   * Raises the fence of `attempt` again if `state` lists it but etcd takes writes, and resolves with true if so. `hasStood`
   * is true if an earlier call has found the fence effective.
   */
  renewFence(attempt: string, state: SourceState, hasStood: boolean): Promise<boolean>;
  leases(clusterId: string): Promise<string[]>;
  /**
   * Resolves, for each lease, with the longest time that it may still last at etcd, or undefined if etcd lacks the lease.
   */
  remainingMs(leases: readonly string[], clusterId: string): Promise<(number | undefined)[]>;
}

export type OpenSource = (settings: StandbySettings, env: Env, password: () => string) => StandbySource;

export interface SourceState {
  readonly clusterId: string;
  /** etcd is `fenced` while it has an alarm CORRUPT, and otherwise `primary`. */
  readonly role: ClusterRole;
  /** The ids of the promotion attempts that have fenced the source, 16 hexadecimal digits each. */
  readonly fences: readonly string[];
  /** Only for etcd: the member ids of its alarms NOSPACE. */
  readonly spaceAlarms?: readonly string[] | undefined;
  readonly mark: number;
  /** Only for kvraft: the source's own source, successor or old primary. */
  readonly other?: OtherCluster | undefined;
  /** Only for kvraft: the attempt of the switchover that has made the source a primary, or is about to. */
  readonly promotedBy?: string | undefined;
  /** Only for kvraft: the source's role record. */
  readonly record?: RoleRecord | undefined;
  /** Only for kvraft: the source's wall time, in ms since 1970. */
  readonly wallMs?: number | undefined;
}

/** The standby, as its feed sees it. */
export interface FeedReader {
  /** The standby's cluster id and servers, which the source shows in its status. */
  readonly own: OtherCluster;
  lagMs(): number;
  /** The standby's current users. Undefined while the standby is being seeded: a feed of etcd then sends no users. */
  users(): ReadonlyUserTable | undefined;
  /** Whether the standby has halted, so that this feed is a retry which will probably fail again. */
  isHalted?(): boolean;
  /** Logs that the standby's copy differs from the source's data. */
  warn?(line: string): void;
  /** The version stamp of etcd's users in the position that the standby has applied. */
  usersStamp?(): number | undefined;
}

export interface SourceFeed {
  /** Resolves with the changes that have arrived, up to a few megabytes, within half a second. Calls must not overlap. */
  next(): Promise<FeedBatch>;
  close(): void;
}

export interface FeedBatch {
  readonly clusterId: string;
  /** The revisions follow each other without a gap. Each revision has at least one key, and no key twice. */
  readonly changes: readonly StateChange[];
  /** The mark of the state from which the changes were read. A seed drops the batches that are older than its snapshot. */
  readonly mark: number;
  /** Absent if the changes end within a revision, or within a list of all leases. */
  readonly position?: SourcePosition | undefined;
  /** Whether the standby has all changes up to `mark` once this batch is applied. True only with a `position`. */
  readonly reachesMark: boolean;
  /** Set if this batch gives the standby all keys that the source had at some moment. Set only with `reachesMark`. */
  readonly current?: SourceMoment | undefined;
  /** The source's wall time minus this process's monotonic time. Set only for kvraft, and only in a quick answer. */
  readonly wallOffsetMs?: number | undefined;
}

export interface SourceMoment {
  /** A time on this process's monotonic clock that is no later than the moment at which the source had this state. */
  readonly atMs: number;
  readonly role: ClusterRole;
  /**
   * The source's fences. A batch may name a fence only if the batch completes the state under that fence: all keys, all
   * leases with their true TTLs, and all users. The standby becomes the primary after such a batch.
   */
  readonly fences: readonly string[];
  /** See `SourceState`. */
  readonly spaceAlarms?: readonly string[] | undefined;
  readonly other?: OtherCluster | undefined;
  /** The oldest revision that the source keeps. 0 if unknown. */
  readonly compactRevision: number;
  /** See `StandbyStatus.bridgeMs`. If absent, the standby measures how old a revision is when the source compacts it. */
  readonly bridgeMs?: number | undefined;
}

export interface SourceSnapshot extends Disposable {
  readonly clusterId: string;
  readonly revision: number;
  readonly mark: number;
  readonly position: SourcePosition;
  readonly level: FeatureLevel;
  /** The approximate size of all chunks. */
  readonly bytes: number;
  /** The rows of a store, including the meta row, in the form that `restoredState` yields and that a member sends. */
  readonly chunks: AsyncIterable<Bytes> | Iterable<Bytes>;
}

export type SourcePage = RecordPage;

/** A failure to follow or reach the source. The message names the cause and the remedy. */
export class SourceError extends Error {
  readonly trouble: Trouble;

  /** Whether `page` has failed because the source no longer has that revision. */
  readonly isCompacted: boolean;

  constructor(kind: Exclude<TroubleKind, "two primaries">, text: string, isCompacted = false) {
    super(text);
    this.isCompacted = isCompacted;
    this.trouble = { kind, text };
  }
}

/** A halt that is expensive to meet again. It comes with a cheap check, and nothing is retried while that check holds. */
export class LastingHalt extends SourceError {
  /** Resolves with true if the cause is still there. By default it outlasts the process. Rejects with a SourceError. */
  readonly persists: () => Promise<boolean>;

  constructor(text: string, persists: () => Promise<boolean> = () => Promise.resolve(true)) {
    super("halted", text);
    this.persists = persists;
  }
}

export function stateOrFailureOf(source: StandbySource): Promise<SourceState | SourceError> {
  return source.describe().catch((error: unknown) => {
    if (!(error instanceof SourceError)) throw error;
    return error;
  });
}

const seedAgain =
  "To seed it again, stop the standby's servers, move their data directories aside, and start them";
/** A server cannot know of every other site, so the operator must rule out a second primary and a newer copy. */
export const forcePromotion =
  'first take the steps that "kvraft help standby promote" lists, and then run "kvraft standby promote --force"';
/** This advice comes last, because the standby may have the only copy of the data. */
const otherwiseSeed = `Otherwise the standby needs a new seed. ${seedAgain}`;

/** The error for a standby whose history has diverged from the source's. `why` says how the two histories differ. */
export function divergence(why: string): SourceError {
  return new SourceError(
    "diverged",
    `The standby has halted, and keeps its data: ${why}. If the standby has the better data, ` +
      `${forcePromotion}. ${otherwiseSeed}`,
  );
}

/**
 * The error for a failed TLS handshake, which proves that the source runs. The problems are sorted to keep the text stable.
 */
export function tlsFailure(
  address: string,
  problems: readonly string[],
  remedy = "Check its certificate, and standby.urlFile, standby.ca, standby.cert and standby.key",
): SourceError {
  return new SourceError(
    "halted",
    `The cluster ${address} runs, but TLS fails: ${problems.toSorted()[0]}. ${remedy}`,
  );
}

/** The error that the cluster which answers at `standby.of` is not the source. */
export class OtherIdentity extends SourceError {}

/** The other cluster may be the source's successor, beside which --force would make a second primary. */
export function otherIdentity(address: string, found: string, wanted: string): SourceError {
  const step = 'see "kvraft help standby promote"';
  return new OtherIdentity("halted", otherClusterText(address, found, wanted, step));
}

/** `otherIdentity` for a cluster that was never promoted, and so may have less data than the standby. */
export function replacedSource(address: string, found: string, wanted: string): SourceError {
  return new SourceError("halted", otherClusterText(address, found, wanted, forcePromotion));
}

function otherClusterText(address: string, found: string, wanted: string, step: string): string {
  return (
    `The standby has halted, and keeps its data: ${address} is the cluster ${found}, and the source was ${wanted}. ` +
    "If that is a mistake, correct standby.of. If the source was emptied or restored, and the standby has the " +
    `better data, ${step}. ${otherwiseSeed}`
  );
}

export function unfollowableSuccessor(address: string, found: string, source: string): SourceError {
  return new SourceError(
    "halted",
    `The standby has halted, and keeps its data: ${address} (cluster ${found}) has replaced its source ${source}, and ` +
      "lacks the history from which the standby could go on. The standby may have writes that the new primary lacks, so " +
      `save its keys with "kvraft export --stale FILE". ${seedAgain}`,
  );
}
