import type { FeedStart } from "../api/calls/feed.ts";
import type { RecordPage, SideSummary } from "../api/calls/standby.ts";
import type { StandbySettings } from "../config/standby-settings.ts";
import type { Env } from "../env/env.ts";
import type { FeatureLevel } from "../kv/feature-level.ts";
import type { StateChange } from "../kv/history/state-change.ts";
import type { SourcePosition } from "../kv/standby/progress.ts";
import type { RoleRecord } from "../kv/standby/role-record.ts";
import type { ReadonlyUserTable } from "../kv/users/user-table.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { ClusterRole, OtherCluster, Trouble, TroubleKind } from "../lib/standby-status.ts";

/**
 * The cluster that a standby follows: kvraft or etcd. Making one connects to nothing. Each call ends in a bounded time, and
 * rejects with a `SourceError`. After a failure, the next call tries another member.
 *
 * A *mark* is a number that rises with the source's changes: the log index of kvraft, or the revision of etcd.
 */
export interface StandbySource {
  /** What the operator should know about the source, although the standby follows it. Only the leader's feed finds it. */
  readonly warnings?: readonly string[];
  /** Why the standby must not be promoted in place of this source, although it follows. Only the leader's feed finds it. */
  readonly obstacle?: string | undefined;
  /** Only etcd. */
  readonly oldEtcd?: OldEtcd;
  /** Linearizable. It works also while the source is fenced. */
  describe(): Promise<SourceState>;
  /** The same for each linearizable read at the standby. If asking for `fences` is expensive, they may be a moment old. */
  present(): Promise<Pick<SourceState, "clusterId" | "role" | "fences" | "mark">>;
  /** Without `from`, the feed begins at the present. It fails if the source is not the cluster `from.clusterId`. */
  openFeed(from: FeedStart | undefined, reader: FeedReader): SourceFeed;
  /** `folder` is for temporary files, and the caller empties it. `progress` throws to end the work. */
  snapshot(
    folder: string,
    progress: (stage: string, done: number, total: number) => void,
  ): Promise<SourceSnapshot>;
  /** Reads about a megabyte of records at `revision`, from the key `start` on. */
  page(revision: number, start: Bytes): Promise<SourcePage>;
  /**
   * Stops the writes of the source, if it is `clusterId`. It can be repeated. Open feeds soon name the fence. etcd needs
   * several calls first, and is left alone if `isWanted` has become false meanwhile.
   */
  fence(attempt: string, successor: OtherCluster, clusterId: string, isWanted?: () => boolean): Promise<void>;
  /** Lifts this one fence, if it is there. */
  lift(attempt: string): Promise<void>;
  /** Only kvraft. Resolves with undefined if the other cluster runs version 0.9.0. */
  summarize?(): Promise<SideSummary | undefined>;
  /** Fails all calls and feeds. */
  close(): void;
}

/** What a promotion and the new primary ask etcd, whose fence is weak. Each call rejects with a `SourceError`. */
export interface OldEtcd {
  /** Tells the operator what a fence would not prevent. */
  fenceRisks(hasUsers: boolean): Promise<string[]>;
  /**
   * Raises a fence that `state` lists anew if it has lost its effect, and resolves with whether it had. `hasStood` says
   * that an earlier call has seen it stand.
   */
  renewFence(attempt: string, state: SourceState, hasStood: boolean): Promise<boolean>;
  leases(clusterId: string): Promise<string[]>;
  /** Resolves with the longest time for which each lease may still last at etcd, or with undefined if etcd lacks it. */
  remainingMs(leases: readonly string[], clusterId: string): Promise<(number | undefined)[]>;
}

export type OpenSource = (settings: StandbySettings, env: Env, password: () => string) => StandbySource;

export interface SourceState {
  readonly clusterId: string;
  /** etcd is `fenced` while it has an alarm CORRUPT, and otherwise `primary`. */
  readonly role: ClusterRole;
  /** The attempts of promotion that have fenced it, 16 hexadecimal digits each. */
  readonly fences: readonly string[];
  /** Only etcd: the member ids of its alarms NOSPACE. */
  readonly spaceAlarms?: readonly string[] | undefined;
  readonly mark: number;
  /** Only kvraft: its own source, successor or old primary. */
  readonly other?: OtherCluster | undefined;
  /** Only kvraft: the planned promotion that has made it a primary, or is about to. */
  readonly promotedBy?: string | undefined;
  /** Only kvraft. */
  readonly record?: RoleRecord | undefined;
  /** Only kvraft: its wall time, in ms since 1970. */
  readonly wallMs?: number | undefined;
}

/** The standby, as its feed sees it. */
export interface FeedReader {
  /** Its cluster id and servers, which the source shows. */
  readonly own: OtherCluster;
  lagMs(): number;
  /** Its present users. Undefined while it is being seeded: a feed of etcd then tells no users. */
  users(): ReadonlyUserTable | undefined;
  /** That of the position which it has applied. */
  usersStamp?(): number | undefined;
}

export interface SourceFeed {
  /** Resolves with all that has come, up to a few megabytes, and after half a second at the latest. One call at a time. */
  next(): Promise<FeedBatch>;
  close(): void;
}

export interface FeedBatch {
  readonly clusterId: string;
  /** Revisions follow each other without a gap. Each has at least one key, and no key twice. */
  readonly changes: readonly StateChange[];
  /** The mark of the state from which they were read. A seed drops the batches that are older than its snapshot. */
  readonly mark: number;
  /** Absent if the changes end within a revision, or within a list of all leases. */
  readonly position?: SourcePosition | undefined;
  /** Whether the standby has all up to `mark` with these changes. It requires `position`. */
  readonly reachesMark: boolean;
  /** Present if with them the standby has all keys that the source had at some moment. It requires `reachesMark`. */
  readonly current?: SourceMoment | undefined;
  /** Only kvraft, and only in a quick answer: its wall time, less the monotonic clock of this process. */
  readonly wallOffsetMs?: number | undefined;
}

export interface SourceMoment {
  /** That moment, or an earlier one, on the monotonic clock of this process. */
  readonly atMs: number;
  readonly role: ClusterRole;
  /**
   * A batch may name a fence only if it completes the state under that fence: with all keys, all leases and their true times
   * to live, and all users. The standby becomes the primary after it.
   */
  readonly fences: readonly string[];
  /** See `SourceState`. */
  readonly spaceAlarms?: readonly string[] | undefined;
  readonly other?: OtherCluster | undefined;
  /** The oldest revision that the source keeps. 0 if unknown. */
  readonly compactRevision: number;
  /** See `StandbyStatus.bridgeMs`. Without it, the standby notes how old a revision is when the source compacts it. */
  readonly bridgeMs?: number | undefined;
}

export interface SourceSnapshot extends Disposable {
  readonly clusterId: string;
  readonly revision: number;
  readonly mark: number;
  readonly position: SourcePosition;
  readonly level: FeatureLevel;
  /** About the size of all chunks. */
  readonly bytes: number;
  /** The rows of a store with the meta row, as `restoredState` yields them, or a member sends them. */
  readonly chunks: AsyncIterable<Bytes> | Iterable<Bytes>;
}

export type SourcePage = RecordPage;

/** Its message names the cause and the way out. */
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

export function stateOrFailureOf(source: StandbySource): Promise<SourceState | SourceError> {
  return source.describe().catch((error: unknown) => {
    if (!(error instanceof SourceError)) throw error;
    return error;
  });
}

const seedAgain =
  "To seed it again, stop the standby's servers, empty their data directories, and start them";

/** `why` says how the histories of the source and the standby differ. */
export function divergence(why: string): SourceError {
  return new SourceError(
    "diverged",
    `The standby has halted, and keeps its data: ${why}. ${seedAgain}. ` +
      'To use its data instead, first stop the source for good, and then run "kvraft standby promote --force"',
  );
}

/** A source with which TLS fails runs, so this is no silence. Of several problems it names the same one each time. */
export function tlsFailure(address: string, problems: readonly string[]): SourceError {
  return new SourceError(
    "halted",
    `The source ${address} runs, but TLS fails: ${problems.toSorted()[0]}. Check its certificate, and standby.ca, ` +
      "standby.cert and standby.key",
  );
}

/** Another cluster than the source answers at `standby.of`. */
export class OtherIdentity extends SourceError {}

export function otherIdentity(address: string, found: string, wanted: string): SourceError {
  return new OtherIdentity(
    "halted",
    `The standby has halted, and keeps its data: ${address} is the cluster ${found}, and the source was ${wanted}. ` +
      `If that is a mistake, correct standby.of. Otherwise the standby needs a new seed. ${seedAgain}`,
  );
}

/** `otherIdentity` for a cluster that was never promoted, and so may have less data than the standby. */
export function replacedSource(address: string, found: string, wanted: string): SourceError {
  return new SourceError(
    "halted",
    `${otherIdentity(address, found, wanted).message}. If the source was emptied or restored, and the standby has the ` +
      'better data, first stop that cluster for good, and then run "kvraft standby promote --force"',
  );
}

export function unfollowableSuccessor(address: string, found: string, source: string): SourceError {
  return new SourceError(
    "halted",
    `The standby has halted, and keeps its data: ${address} (cluster ${found}) has replaced its source ${source}, and ` +
      `lacks the history from which the standby could go on. ${seedAgain}`,
  );
}
