import type { BackupStorage } from "../../env/storage/storage.ts";
import { DecodeError } from "../../lib/codec.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";
import type { StateMark } from "../../replica/history/change-source.ts";
import type { KeyPut } from "../../wire/history/state-change.ts";
import type { Backup } from "../backup.ts";
import type { Moment } from "../backup-name.ts";
import type { BackupReader, CheckedBackup } from "../backup-reader.ts";
import { BackupWriter } from "../backup-writer.ts";
import { unreadHeadOf } from "../file-heads.ts";
import type { ListedIncrement } from "./chains.ts";
import { changesOfIncrement, type Increment } from "./increment.ts";
import { hasReached, isBeyond, outOfReach, type RestorePoint } from "./point.ts";
import { decodeListed, fetchAhead } from "./read-chain.ts";
import { ReplayedState } from "./replayed-state.ts";

/** The last file of a chain that was applied whole. */
type Link = Moment & { readonly checksum: string };

/**
 * Replays a full backup and its increments into an ordinary backup: first `read`, then `write`. The result depends only on
 * the chain and the point, so that each server of a new cluster can make it by itself.
 */
export class ChainReplay implements Disposable {
  /** The last revision that was applied, and when it was made. */
  moment: Moment;
  incrementCount = 0;
  /** `Writer.host` of the last increment from which anything was applied. */
  host: string | undefined;
  /** Whether a replay to the revision of `moment` may have later users than this replay to a time. */
  hasSkippedUsers = false;
  readonly #full: CheckedBackup;
  readonly #point: RestorePoint;
  readonly #state: ReplayedState;
  #link: Link;
  /** The log position of the last file from which anything was applied. */
  #mark: StateMark;

  /** `directory` takes temporary files. `keepsLastEvents` gives the result its `lastEvents`, which are held in memory. */
  constructor(
    reader: BackupReader,
    full: CheckedBackup,
    point: RestorePoint,
    directory: string,
    keepsLastEvents = false,
  ) {
    this.moment = { revision: full.revision, timeMs: Date.parse(full.createdAt) || 0 };
    this.#full = full;
    this.#point = point;
    this.#state = new ReplayedState(reader, directory, keepsLastEvents);
    this.#link = { ...this.moment, checksum: full.checksum };
    this.#mark = full;
  }

  /** Applies the increments up to the point. Throws CORRUPTION if one that the point needs is gone, corrupt or foreign. */
  async *read(
    storage: Pick<BackupStorage, "read" | "addressOf">,
    path: readonly ListedIncrement[],
  ): AsyncGenerator<ExaminationProgress> {
    const total = path.findIndex((each) => isBeyond(each, this.#point)) + 1 || path.length;
    for (const [file, content] of fetchAhead(storage, path)) {
      const before = this.#mark;
      try {
        if (!(await this.#apply(await decodeListed(file, await content)))) return;
      } catch (error) {
        const { errorKind, problem: why } = unreadHeadOf(error);
        if (errorKind !== "damaged") throw error;
        // Ignore a corrupt file if the point is already reached. Otherwise the earlier point that the error suggests would
        // fail too.
        if (this.#mark === before && hasReached(this.#link, this.#point)) return;
        const problem = `the incremental backup "${storage.addressOf(file.name)}" cannot be used (${why})`;
        throw outOfReach(this.#point, problem, this.#link);
      }
      yield { done: Math.min(this.incrementCount, total), total };
    }
  }

  /** Writes the backup. `expiredKeys` counts its keys whose time to live is over at `nowMs`. */
  *write(
    path: string,
    nowMs: number,
  ): Generator<ExaminationProgress, { backup: Backup; expiredKeys: number }> {
    const [{ index, term, level, clockMs }, { revision, timeMs }] = [this.#mark, this.moment];
    const { clusterId, version, keys } = this.#full;
    const { changeCount, lastEvents } = this.#state;
    const total = 2 * (keys + changeCount);
    let [done, expiredKeys] = [0, 0];
    const writer = new BackupWriter(path);
    try {
      for (const row of this.#state.rows({ level, revision, clockMs })) {
        if (row !== undefined) writer.add(row);
        if ((row?.expires ?? Infinity) <= nowMs) expiredKeys++;
        yield { done: Math.min(++done, total), total };
      }
      const backup = writer.finish({
        clusterId,
        index,
        term,
        version,
        createdAt: new Date(timeMs).toISOString(),
      });
      return { backup: { ...backup, ...(lastEvents && { lastEvents: () => lastEvents }) }, expiredKeys };
    } finally {
      writer.abandon();
    }
  }

  /** Yields the keys of the state in their order. */
  keys(): Generator<KeyPut> {
    return this.#state.keys();
  }

  [Symbol.dispose](): void {
    this.#state[Symbol.dispose]();
  }

  /** Returns false if the point lies before one of the increment's revisions. */
  async #apply(increment: Increment): Promise<boolean> {
    const { chain, previous, after } = increment;
    if (chain !== this.#full.checksum || previous !== this.#link.checksum || after !== this.#link.revision)
      throw new DecodeError("it belongs to another chain");
    for await (const changes of changesOfIncrement(increment))
      for (const change of changes) {
        if (change.kind === "revision") {
          const moment = { revision: change.revision, timeMs: change.wallMs };
          if (isBeyond(moment, this.#point)) return false;
          this.moment = moment;
        }
        if (this.#mark !== increment) this.incrementCount++;
        this.#mark = increment;
        this.host = increment.writer?.host;
        // A change of users has no revision of its own, so it is skipped only if the restore point is a time before it.
        if (change.kind === "users" && isBeyond(increment, this.#point)) this.hasSkippedUsers = true;
        else this.#state.apply(change);
      }
    this.#link = increment;
    return true;
  }
}
