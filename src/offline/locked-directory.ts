import type { Logger, ServerConfig } from "../config/config.ts";
import type { DiskLock } from "../env/disk/disk.ts";
import { namesIn } from "../env/disk/path-kind.ts";
import type { Env } from "../env/env.ts";
import { advice } from "../lib/advice.ts";
import { isLoss } from "../lib/corrupt-file.ts";
import { isNoSpace, KvraftError } from "../lib/error.ts";
import { type DataDirectory, openDataDirectory } from "../replica/datadir/data-directory.ts";
import { type DirectoryIdentity, readIdentity } from "../replica/datadir/identity.ts";
import { releaseReserves } from "../replica/space/reserve-file.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import { setForceSpent } from "./forced-swap.ts";
import { names, roleOf } from "./layout.ts";
import { finishInterrupted, openDirectory } from "./open.ts";
import { deleteSpareDirectories, type RejoinMark, writeMark } from "./set-aside.ts";

export type Opened =
  | { readonly kind: "open"; readonly directory: DataDirectory; readonly mark: RejoinMark | undefined }
  /** Only a rejoin can repair the directory. */
  | { readonly kind: "lost"; readonly loss: KvraftError };

/** A server's hold on the path of its data directory. It outlives each node, because a rejoin replaces the node's files. */
export class LockedDirectory {
  readonly #env: Env;
  readonly #config: ServerConfig;
  readonly #log: Logger;
  #lock: DiskLock | undefined;

  constructor(env: Env, config: ServerConfig, log: Logger) {
    this.#env = env;
    this.#config = config;
    this.#log = log;
  }

  /** Locks the directory that has the path now. Throws a KvraftError if it cannot be used. */
  lock(): void {
    this.unlock();
    this.#lock = openDirectory(this.#env.disk, this.#config.dataDir, "use");
    this.#makePrivate();
  }

  /** The files of an earlier release, or of a copy, may be readable for all users. */
  #makePrivate(): void {
    const [{ disk }, { dataDir }] = [this.#env, this.#config];
    const [exposed] = namesIn(disk, dataDir)
      .filter(
        (name) => name === names.scratch || ["part", "node", "swap", "old node"].includes(roleOf(name) ?? ""),
      )
      .flatMap((name) => disk.makePrivate?.(`${dataDir}/${name}`) ?? []);
    if (exposed !== undefined)
      this.#log(
        "warn",
        `Cannot change the mode of "${exposed}", which all users may read; give the data directory to this user (chown -R)`,
      );
  }

  unlock(): void {
    this.#lock?.release();
    this.#lock = undefined;
  }

  /** Finishes what a crash has interrupted, and opens the directory. Throws any KvraftError that is no loss. */
  open(isJoining: boolean, level: FeatureLevel): Opened {
    const [env, config] = [this.#env, this.#config];
    return this.#withFreeSpace((): Opened => {
      const mark = finishInterrupted(env.disk, config.dataDir);
      setForceSpent(env.disk, config.dataDir, config.forceNewCluster === true);
      if (config.rejoin !== undefined && mark?.stage === "unusable")
        return { kind: "lost", loss: corruptionOf(mark) };
      try {
        const warn = (line: string): void => this.#log("warn", line);
        return { kind: "open", directory: openDataDirectory(env, config, isJoining, warn, level), mark };
      } catch (error) {
        if (!isLoss(error)) throw error;
        return { kind: "lost", loss: error };
      }
    });
  }

  /** The identity in a directory that cannot be opened; undefined if that is lost too. */
  get oldIdentity(): DirectoryIdentity | undefined {
    try {
      return readIdentity(this.#env.disk, this.#config.dataDir);
    } catch (error) {
      if (isLoss(error)) return undefined;
      throw error;
    }
  }

  /** Marks the directory, so that the next start need not find the corruption again. It does no harm if that fails. */
  markCorrupt(mark: RejoinMark): void {
    try {
      writeMark(this.#env.disk, this.#config.dataDir, mark);
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
  }

  /** Makes the next `open` set the files aside. Returns false if a person has removed the directory meanwhile. */
  markForClearing(mark: RejoinMark): boolean {
    try {
      this.#withFreeSpace(() => writeMark(this.#env.disk, this.#config.dataDir, mark));
      return true;
    } catch (error) {
      if (error instanceof KvraftError && error.code === "NOT_FOUND") return false;
      throw error;
    }
  }

  /** Returns whether `error` says that the disk is full, and this call has freed some space. */
  freesSpaceAfter(error: unknown): boolean {
    const [env, config] = [this.#env, this.#config];
    return isNoSpace(error) && (this.deleteSpareFiles() || releaseReserves(env.disk, config.dataDir));
  }

  /** Returns whether there were directories that were set aside and could be deleted. */
  deleteSpareFiles(): boolean {
    const paths = deleteSpareDirectories(this.#env.disk, this.#config.dataDir);
    for (const path of paths)
      this.#log(
        "warn",
        `Deleted the files in "${path}", because the disk is full; all other voters have their content`,
      );
    return paths.length > 0;
  }

  #withFreeSpace<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (error) {
      if (!this.freesSpaceAfter(error)) throw error;
      return work();
    }
  }
}

export function corruptionOf({ why }: RejoinMark): KvraftError {
  return new KvraftError("CORRUPTION", { problem: why, advice: advice.replaceNode });
}
