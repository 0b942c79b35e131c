import type { BackupSettings } from "../../config/backup-settings.ts";
import type { LogLevel } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import { assert } from "../../lib/assert.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ChangeSource } from "../../replica/history/change-source.ts";
import { type ClusterName, clusterKeyOf, formatBackupName } from "../backup-name.ts";
import { chainPrefix } from "../chain/increment-name.ts";
import type { Writer } from "../writer.ts";
import type { BackupMemberCalls } from "./backup-member-calls.ts";
import { begunAnew, isBroken, type SharedRecord, withDamage, withGap, writersOf } from "./backup-record.ts";
import type { ChainTip } from "./chain-writer.ts";
import { forkIn, type ListedFile, writersMax } from "./ownership.ts";
import type { Damage, Findings } from "./storage-watch.ts";

export interface StorageOwnershipParts {
  readonly clock: Clock;
  readonly settings: BackupSettings;
  readonly log: (level: LogLevel, line: string) => void;
  readonly source: ChangeSource;
  readonly record: SharedRecord;
  readonly watch: BackupMemberCalls["watch"];
  /** See `Writer.host`. */
  readonly host: string;
  readonly newId: () => string;
}

/** So many earlier ids, and parents, fit into the first pages of a full backup. */
const [earlierMax, atForkMax, parentsMax] = [96, 16, 16];

/**
 * The backup member's care of the files in the storage: it judges whose they are, notes what is lost, and removes what is
 * old. `dropped` hears of each chain that must not be written any more.
 */
export class StorageOwnership {
  /** This process, as its files name it. Undefined below feature level 8. */
  writer: Writer | undefined;
  readonly #parts: StorageOwnershipParts;
  readonly #dropped: (chain: string) => void;
  /** The helper reports each file once. So these stay until they are judged, and below level 8 while they show a fork. */
  #unjudged: ListedFile[] = [];
  #turn: Promise<unknown> = Promise.resolve();
  /** Add this to the monotonic time to get the lease time of the last `commitWriter`, and the time since. */
  #leaseOffsetMs = -Infinity;

  constructor(parts: StorageOwnershipParts, dropped: (chain: string) => void) {
    this.#parts = parts;
    this.#dropped = dropped;
  }

  get cluster(): ClusterName {
    const { cluster } = this.#parts.source;
    if (cluster === undefined) throw new Error("this server is no member now");
    return cluster;
  }

  /** Whether another member has committed a writer since this one. */
  get isSuperseded(): boolean {
    return this.writer !== undefined && this.writer.number < this.#parts.record.value.writerCount;
  }

  /** Commits a new id for the files that follow, and returns it with what a full backup says beside it. */
  async commitWriter(): Promise<Writer | undefined> {
    const { clock, record, source, host, newId } = this.#parts;
    const id = newId();
    let writer: Writer | undefined;
    await record.update((old) => {
      if (!record.isReplicated) return undefined;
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
    this.writer = writer && { id, number: writer.number, host };
    this.#leaseOffsetMs = source.mark.clockMs - clock.monotonicMs();
    return writer;
  }

  /** Returns the end of the newest chain, if that is this cluster's own and sound. */
  async takeOver(): Promise<ChainTip | undefined> {
    const { watch, record, settings } = this.#parts;
    const [{ cluster }, { last, damaged }] = [this, record.value];
    const { tip, ...findings } = await watch.survey(
      cluster,
      last?.to === settings.to ? last.name : undefined,
      damaged,
    );
    const isOwn = await this.#take(findings, cluster);
    return isOwn && !isBroken(record.value) ? tip : undefined;
  }

  async check(): Promise<void> {
    const { cluster } = this;
    await this.#take(await this.#parts.watch.check(cluster), cluster);
  }

  /** Removes old chains, but not `current`. Returns how long it takes until another one may go. */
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
    // Only a file from before the last change of the key can be ours although it cannot be read.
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
      this.#dropped(name);
      await watch.removeChain(full);
    }
    return waitMs;
  }

  /** Notes that a chain ends before the next one begins. */
  async noteGap(chain: string, problem: string): Promise<void> {
    const { clock, record } = this.#parts;
    await record.update((old) => withGap(old, { chain, problem, timeMs: clock.wallMs() }));
  }

  async noteDamage({ chain, problem }: Damage): Promise<void> {
    const { clock, record, log } = this.#parts;
    this.#dropped(chain);
    if (record.value.damaged.includes(chain)) return;
    log("error", `the backup is damaged, and a full backup begins a new chain: ${problem}`);
    await record.update((old) => withDamage(old, { chain, problem, timeMs: clock.wallMs() }));
  }

  /** Resolves with whether the files of `cluster` are still this cluster's own. One call runs at a time. */
  #take(findings: Findings, cluster: ClusterName): Promise<boolean> {
    this.#unjudged.push(...findings.listedFiles);
    const done = this.#turn.then(async () => {
      const { record } = this.#parts;
      const isOwn = (await this.#judge()) && clusterKeyOf(this.cluster) === clusterKeyOf(cluster);
      if (findings.damage !== undefined) await this.noteDamage(findings.damage);
      // A fork is shown while the storage has backups of another incarnation, so that a restore would ask.
      if (isOwn && findings.hasRelatives === false && record.isReplicated && record.value.fork !== undefined)
        await record.update((old) => ({ ...old, fork: undefined }));
      return isOwn;
    });
    this.#turn = done.catch(() => {});
    return done;
  }

  /** Resolves with false if there is a fork. */
  async #judge(): Promise<boolean> {
    const { record, source } = this.#parts;
    const listedFiles = [...this.#unjudged];
    if (listedFiles.length === 0) return true;
    // Another member may have written the file just now, so this one must have all that that one had.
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
    let wayOut: string | undefined;
    await record.update((old) => {
      wayOut = undefined;
      if (clusterKeyOf(this.cluster) !== key || (!record.isReplicated && old.fork !== undefined))
        return undefined;
      wayOut = record.isReplicated
        ? `This cluster goes on as incarnation ${incarnation}, and removes no earlier file`
        : "This cluster removes no old backup any more";
      if (!record.isReplicated) return { ...old, fork };
      return {
        ...begunAnew(old),
        fork,
        parents: [...old.parents, key].slice(-parentsMax),
        atFork: writersOf(old, atForkMax),
      };
    }, incarnation);
    if (wayOut !== undefined)
      log("error", `the backups in ${settings.to} have forked: ${problem}. ${forkCause}. ${wayOut}`);
  }
}

const forkCause =
  "A copy of this cluster's disks saves there too, or this cluster is such a copy; give the copy another backup.to";
