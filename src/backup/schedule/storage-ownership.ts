import type { BackupSettings, Logger } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import { assert } from "../../lib/assert.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ChangeSource } from "../../replica/history/change-source.ts";
import { type ClusterName, clusterKeyOf, formatBackupName } from "../backup-name.ts";
import { chainPrefix } from "../chain/increment-name.ts";
import type { Writer } from "../writer.ts";
import type { BackupMemberCalls } from "./backup-member-calls.ts";
import {
  begunAnew,
  isBroken,
  type SharedRecord,
  withCorruption,
  withGap,
  writersOf,
} from "./backup-record.ts";
import type { ChainTip } from "./chain-writer.ts";
import type { ContinuousBackup } from "./continuous-backup.ts";
import { forkIn, type ListedFile, writersMax } from "./ownership.ts";
import type { Damage, Findings } from "./storage-watch.ts";

export interface StorageOwnershipParts {
  readonly clock: Clock;
  readonly settings: BackupSettings;
  readonly log: Logger;
  readonly source: ChangeSource;
  readonly record: SharedRecord;
  readonly watch: BackupMemberCalls["watch"];
  /** See `Writer.host`. */
  readonly host: string;
  readonly newId: () => string;
  /** Whether this member has formed its cluster without data, and not from a backup or another cluster. */
  readonly hasBegunEmpty: boolean;
}

/** The numbers of earlier writer ids and of parent incarnations that fit into the first pages of a full backup. */
const [earlierMax, atForkMax, parentsMax] = [96, 16, 16];

/**
 * Looks after the files in the backup storage: decides which cluster wrote them, records losses, and applies retention.
 * `changes` must drop each chain that may not be continued.
 */
export class StorageOwnership {
  /** The writer that this process names in its files. Undefined until it has committed one. */
  writer: Writer | undefined;
  readonly #parts: StorageOwnershipParts;
  readonly #changes: Pick<ContinuousBackup, "drop" | "settled">;
  /**
   * The listed files that still need a check for a fork, because the helper reports each file only once. Below feature level
   * 8, a file that shows a fork stays here.
   */
  #unjudged: ListedFile[] = [];
  #turn: Promise<unknown> = Promise.resolve();
  /** Add this offset to the monotonic time to get the lease time of the last `commitWriter`, plus the time since. */
  #leaseOffsetMs = -Infinity;

  constructor(parts: StorageOwnershipParts, changes: Pick<ContinuousBackup, "drop" | "settled">) {
    this.#parts = parts;
    this.#changes = changes;
  }

  get cluster(): ClusterName {
    const { cluster } = this.#parts.source;
    if (cluster === undefined) throw new Error("this server is not a member of a cluster now");
    return cluster;
  }

  /** Whether another member has committed a writer id after this member did. */
  get isSuperseded(): boolean {
    return this.writer !== undefined && this.writer.number < this.#parts.record.value.writerCount;
  }

  /** Commits a new writer id for the files that follow, and returns the id with the lineage that a full backup records. */
  async commitWriter(): Promise<Writer> {
    const { clock, record, source, host, newId } = this.#parts;
    const id = newId();
    let writer!: Writer;
    await record.update((old) => {
      const { parents, atFork, writers, writerCount, sinceIndex = source.mark.index } = old;
      const { incarnation } = this.cluster;
      writer = {
        id,
        number: writerCount + 1,
        host,
        earlier: writers.slice(-earlierMax),
        parents,
        atFork,
        incarnation,
      };
      return { ...old, sinceIndex, writers: [...writers, id].slice(-writersMax), writerCount: writer.number };
    });
    this.writer = { id, number: writer.number, host };
    this.#leaseOffsetMs = source.mark.clockMs - clock.monotonicMs();
    return writer;
  }

  /** Returns the last file of the newest chain, if that chain belongs to this cluster and is intact. */
  async takeOver(): Promise<ChainTip | undefined> {
    const { watch, record, settings } = this.#parts;
    const [{ cluster }, { last, damaged }] = [this, record.value];
    const { tip, ...findings } = await watch.survey(
      cluster,
      last?.to === settings.to ? last.name : undefined,
      damaged,
    );
    // The listing may be long, and must neither delay nor fail the first backup.
    if (this.#parts.hasBegunEmpty && last === undefined && tip === undefined)
      this.#warnOfOthers(cluster).catch(() => {});
    const isOwn = await this.#take(findings, cluster);
    return isOwn && !isBroken(record.value) ? tip : undefined;
  }

  async check(): Promise<void> {
    const { cluster } = this;
    await this.#take(await this.#parts.watch.check(cluster), cluster);
  }

  /** Applies retention, and never removes the chain `current`. Returns the time until the next chain may be removed. */
  async rotate(current: string | undefined): Promise<number | undefined> {
    const { clock, watch, record, settings } = this.#parts;
    const [{ cluster }, { damaged, keyChange }] = [this, record.value];
    const { keep, everyMs } = settings;
    const rule = {
      keep,
      everyMs,
      current,
      damaged,
      leaseMs: clock.monotonicMs() + this.#leaseOffsetMs,
      wallMs: clock.wallMs(),
    };
    const { fulls, waitMs, listedFiles } = await watch.planRetention(cluster, rule);
    if (!(await this.#take({ listedFiles }, cluster))) return undefined;
    // A file that no key opens can belong to this cluster only if the file is older than the last change of the key.
    const closed = listedFiles.find(
      ({ head, isNew, revision }) =>
        !isNew && head.errorKind === "no key" && revision > (keyChange?.revision ?? 0),
    );
    for (const full of fulls) {
      const name = formatBackupName(full);
      assert(clusterKeyOf(full) === clusterKeyOf(cluster), "retention stays within this incarnation");
      assert(name !== current, "retention spares the chain that is being written");
      if (closed?.name.startsWith(chainPrefix(full)))
        throw new KvraftError("CONFIG", {
          action: `tell whose "${closed.name}" is`,
          problem: "no key of backup.keyFile opens it",
          advice: "add its key, or remove its chain",
        });
      if (clusterKeyOf(this.cluster) !== clusterKeyOf(cluster) || this.isSuperseded) return undefined;
      this.#changes.drop(name);
      // A file that arrives after the removal would stay for ever.
      await this.#changes.settled(name);
      await watch.removeChain(full);
    }
    return waitMs;
  }

  /** Records that a chain ends before the next chain begins. */
  async noteGap(chain: string, problem: string): Promise<void> {
    const { clock, record } = this.#parts;
    await record.update((old) => withGap(old, { chain, problem, timeMs: clock.wallMs() }));
  }

  async noteCorruption({ chain, problem }: Damage): Promise<void> {
    const { clock, record, log } = this.#parts;
    this.#changes.drop(chain);
    if (record.value.damaged.includes(chain)) return;
    log("error", `the backup is corrupt, and a full backup begins a new chain: ${problem}`);
    await record.update((old) => withCorruption(old, { chain, problem, timeMs: clock.wallMs() }));
  }

  /** A server that has lost its data directory, or is started in the wrong place, begins a new database without an error. */
  async #warnOfOthers(cluster: ClusterName): Promise<void> {
    const { watch, log } = this.#parts;
    const newest = await watch.newestOfOthers(cluster);
    if (newest === undefined) return;
    log(
      "warn",
      `This database is new, but its backup storage has backups of another cluster, such as ${JSON.stringify(newest)}. ` +
        'If you expected that data here, stop the server, and check dataDir or see "kvraft help snapshot restore". ' +
        "Those backups are kept",
    );
  }

  /**
   * Acts on the helper's findings, one call at a time. Resolves with whether `cluster`'s files still belong to this cluster.
   */
  #take(findings: Findings, cluster: ClusterName): Promise<boolean> {
    this.#unjudged.push(...findings.listedFiles);
    const done = this.#turn.then(async () => {
      const { record } = this.#parts;
      const isOwn = (await this.#judge()) && clusterKeyOf(this.cluster) === clusterKeyOf(cluster);
      if (findings.damage !== undefined) await this.noteCorruption(findings.damage);
      // Report a fork only while the storage has backups of another incarnation, because only then must a restore choose.
      if (isOwn && findings.hasRelatives === false && record.value.fork !== undefined)
        await record.update((old) => ({ ...old, fork: undefined }));
      return isOwn;
    });
    this.#turn = done.catch(() => {});
    return done;
  }

  /** Checks the listed files for a fork, and resolves with false if a file shows a fork. */
  async #judge(): Promise<boolean> {
    const { record, source } = this.#parts;
    const listedFiles = [...this.#unjudged];
    if (listedFiles.length === 0) return true;
    // Catch up first: the file may come from a member whose state is ahead of this member's state.
    await record.catchUp();
    const own = { cluster: this.cluster, record: record.value, source };
    for (const listedFile of listedFiles) {
      const problem = await forkIn(listedFile, own);
      if (problem === undefined) continue;
      await this.#fork(own.cluster, problem);
      this.#unjudged.splice(0, listedFiles.length, listedFile);
      return false;
    }
    this.#unjudged.splice(0, listedFiles.length);
    return true;
  }

  async #fork(cluster: ClusterName, problem: string): Promise<void> {
    const { clock, record, log, newId, settings } = this.#parts;
    const [key, fork, incarnation] = [clusterKeyOf(cluster), { problem, timeMs: clock.wallMs() }, newId()];
    let hasForked = false;
    await record.update((old) => {
      hasForked = clusterKeyOf(this.cluster) === key;
      if (!hasForked) return undefined;
      return {
        ...begunAnew(old),
        fork,
        parents: [...old.parents, key].slice(-parentsMax),
        atFork: writersOf(old, atForkMax),
      };
    }, incarnation);
    const remedy = `This cluster goes on as incarnation ${incarnation}, and removes no earlier file`;
    if (hasForked)
      log("error", `the backups in ${settings.to} have forked: ${problem}. ${forkCause}. ${remedy}`);
  }
}

const forkCause =
  "A copy of this cluster's disks saves there too, or this cluster is such a copy; give the copy another backup.to";
