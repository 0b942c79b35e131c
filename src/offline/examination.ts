/**
 * Checks the data directory of a server that does not run: its identity, its Raft log and its store, and whether these
 * belong together. The check holds the lock of the directory and changes nothing.
 */

import {
  type CheckEnv,
  checkStore,
  type StoreCheck,
  type StoreSummary,
} from "../leveldb/check/check-store.ts";
import { type Advice, advice, type Dialect, joined, worded } from "../lib/advice.ts";
import { equalBytes } from "../lib/bytes.ts";
import { type ErrorCode, KvraftError, problemOf } from "../lib/error.ts";
import type { ExaminationProgress, Finding } from "../lib/examination.ts";
import { plural } from "../lib/text.ts";
import { checkLog, type LogCheck, type LogSummary, ownerOfLog } from "../raftlog/check-log.ts";
import type { LogOwner } from "../raftlog/log-options.ts";
import { BootList } from "../replica/boots/boot-list.ts";
import { BootStore } from "../replica/boots/boot-store.ts";
import { quarantineOf, restoredEntry } from "../replica/datadir/data-directory.ts";
import { type DirectoryIdentity, readIdentity } from "../replica/datadir/identity.ts";
import { readRefusalNote } from "../replica/datadir/refusal-note.ts";
import { encodeMembers } from "../replica/members/members.ts";
import { isFlat } from "./layout.ts";
import { openDirectory } from "./open.ts";
import { setAsideDirectoryOf } from "./set-aside.ts";

/** A problem in the data directory, with advice for the operator. */
export interface Diagnosed extends Finding {
  readonly advice: string;
}

export interface Diagnosis {
  /** Whether the check found no problem. */
  readonly ok: boolean;
  readonly findings: readonly Diagnosed[];
  /** Findings that do not indicate corruption, for example unfinished merges of the store. */
  readonly notes: readonly string[];
  /**
   * The summaries of the file `identity`, the log and the store. Each is undefined when the part is absent or unreadable.
   */
  readonly identity: DirectoryIdentity | undefined;
  readonly log: LogSummary | undefined;
  readonly store: StoreSummary | undefined;
}

export interface DoctorProgress extends ExaminationProgress {
  readonly part: "log" | "store";
}

/**
 * Checks a data directory. The generator yields its progress after each piece of work, and returns the result. The result
 * lists the corruption that was found. Throws a KvraftError with NOT_FOUND when the directory is not a data directory, and
 * with LOCKED while another process uses the directory.
 */
export function* examineDataDirectory(env: CheckEnv, root: string): Generator<DoctorProgress, Diagnosis> {
  using opened = openDirectory(env.disk, root, "check");
  const { directory, objection } = opened.state;
  const examination = new Examination(env, directory);
  examination.readIdentity();
  examination.readQuarantine();
  examination.checkBoots();
  for (const progress of examination.checkLog()) yield { part: "log", ...progress };
  for (const progress of examination.checkStore()) yield { part: "store", ...progress };
  opened.confirm();
  const diagnosis = examination.conclude(isFlat(directory) ? "kvraft" : "etcd");
  if (objection === undefined) return diagnosis;
  const finding: Diagnosed = {
    code: "FORMAT",
    file: root,
    found: objection.problem,
    wanted: "a directory on which a server starts",
    advice: objection.advice,
  };
  return { ...diagnosis, ok: false, findings: [finding, ...diagnosis.findings] };
}

class Examination {
  readonly #env: CheckEnv;
  readonly #directory: string;
  readonly #findings: Finding[] = [];
  readonly #notes: string[] = [];
  #identity: DirectoryIdentity | undefined;
  /**
   * The Raft log must reach at least the batch with this number, or it has lost data. A batch is one write to the log. The
   * number comes from the file `admitted`, which records a batch that is known to be synced.
   */
  #batchMin = 0;
  #log: LogCheck | undefined;
  #store: StoreCheck | undefined;

  constructor(env: CheckEnv, directory: string) {
    this.#env = env;
    this.#directory = directory;
  }

  readQuarantine(): void {
    const quarantine = quarantineOf(this.#env.disk, this.#directory);
    if (quarantine?.what === "state")
      this.#find(
        "CORRUPTION",
        `${this.#directory}/condemned`,
        quarantine.why,
        "the state that a majority has",
      );
    else if (quarantine !== undefined)
      this.#find(
        "IDENTITY",
        `${this.#directory}/condemned-boots`,
        quarantine.why,
        "the directory that ran last",
      );
    const refusals = readRefusalNote(this.#env.disk, this.#directory);
    if (refusals !== "" && quarantine === undefined)
      this.#notes.push(`when this server ran last: ${refusals}`);
    const aside = setAsideDirectoryOf(this.#env.disk, this.#directory);
    if (aside !== undefined)
      this.#notes.push(`a rejoin has set the files of an earlier node aside, in "${aside}"`);
  }

  readIdentity(): void {
    const file = `${this.#directory}/identity`;
    try {
      this.#identity = readIdentity(this.#env.disk, this.#directory);
      if (this.#identity !== undefined) this.#checkMembers(file, this.#identity);
      else
        this.#find(
          "IDENTITY",
          file,
          "no such file",
          "the identity of the node whose log and store these are",
        );
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#find(error.code, file, problemOf(error), "an intact identity");
    }
  }

  /**
   * Checks two files: `boots`, which lists this server's starts, and `admitted`, which holds what this server remembers
   * about its peers. Does nothing if the server is not in a cluster yet, because the files may then be missing.
   *
   * `admitted` also holds the number of a synced write (batch) of the Raft log. This method saves that number in
   * `#batchMin`, so that `#checkEnd` can detect a log that ends before this write.
   */
  checkBoots(): void {
    const { disk } = this.#env;
    if (this.#identity?.state !== "formed" && this.#identity?.state !== "joined") return;
    for (const [name, wanted, check] of [
      ["boots", "a list of all starts", () => BootList.check(disk, this.#directory)],
      [
        "admitted",
        "an intact slot",
        () => {
          this.#batchMin = BootStore.check(disk, this.#directory).logBatch;
        },
      ],
    ] as const)
      try {
        check();
      } catch (error) {
        if (!(error instanceof KvraftError)) throw error;
        this.#find(error.code, `${this.#directory}/${name}`, problemOf(error), wanted);
      }
  }

  *checkLog(): Generator<ExaminationProgress> {
    const { disk } = this.#env;
    const directory = `${this.#directory}/log`;
    const owner: LogOwner | undefined = this.#identity ?? ownerOfLog(disk, directory);
    if (owner === undefined) {
      const segment = disk.list(directory).find((name) => name.endsWith(".log"));
      if (segment === undefined) return;
      this.#find(
        "CORRUPTION",
        `${directory}/${segment}`,
        "no header that names its node",
        "a segment of this node",
      );
      return;
    }
    this.#log = yield* checkLog(disk, directory, owner);
    this.#findings.push(...this.#log.findings);
    this.#noteLog(this.#log);
    this.#checkEnd(directory, this.#log);
    if (this.#identity !== undefined) this.#checkBeginning(directory, this.#identity, this.#log);
  }

  /**
   * Reports corruption if the Raft log is too short. The log must reach batch `#batchMin`, because that batch is known to
   * have been synced. (A batch is one write to the log.) Does nothing if the log has other corruption, because its real end
   * is then unknown.
   */
  #checkEnd(directory: string, { findings, log }: LogCheck): void {
    const lastBatch = log?.lastBatch ?? 0;
    if (findings.length > 0 || lastBatch >= this.#batchMin) return;
    const found = lastBatch === 0 ? "no batch" : `its end after batch ${lastBatch}`;
    const wanted = `batch ${this.#batchMin}, which "${this.#directory}/admitted" says was written and synced`;
    this.#find("CORRUPTION", directory, found, wanted);
  }

  *checkStore(): Generator<ExaminationProgress> {
    const directory = `${this.#directory}/store`;
    this.#store = yield* checkStore(this.#env, directory);
    this.#findings.push(...this.#store.findings);
    this.#noteFiles(this.#store);
    const { store, findings } = this.#store;
    if (this.#identity !== undefined && findings.length === 0)
      this.#checkPrepared(directory, this.#identity, store);
    if (store !== undefined) {
      this.#checkApplied(directory, store);
      if (store.merges > 0)
        this.#notes.push(
          `${plural(store.merges, "merge")} of runs under way: the next start goes on with them`,
        );
    } else if (this.#store.findings.length > 0)
      this.#notes.push(
        "the runs of the store were not checked: only MANIFEST says which of them belong to the store",
      );
    else if (this.#log?.log !== undefined && this.#log.log.firstIndex > 1)
      this.#find(
        "CORRUPTION",
        directory,
        "no store",
        `the state up to entry ${this.#log.log.firstIndex - 1}, which the log does not have any more`,
      );
    else if (this.#log?.log !== undefined)
      this.#notes.push("there is no store yet: the next start makes an empty one and applies the log to it");
  }

  conclude(dialect: Dialect): Diagnosis {
    return {
      ok: this.#findings.length === 0,
      findings: this.#findings.map((finding) => ({
        ...finding,
        advice: worded(adviceOn(finding.code), dialect),
      })),
      notes: this.#notes,
      identity: this.#identity,
      log: this.#log?.log,
      store: this.#store?.store,
    };
  }

  #checkMembers(file: string, { state, nodeId, members }: DirectoryIdentity): void {
    if (state === "restoring")
      this.#find(
        "IDENTITY",
        file,
        "an unfinished restore",
        "a directory that was prepared: run kvraft snapshot restore again",
      );
    // The node's index among the founders says nothing: the list of servers may have changed since.
    if (
      (state === "forming" || state === "formed") &&
      !members.list.some((member) => member.nodeId === nodeId)
    )
      this.#find("CORRUPTION", file, "members without this node", `this node, ${nodeId}, among them`);
  }

  /**
   * Checks that the Raft log agrees with the file `identity`:
   * - A server without a cluster must have no log.
   * - A server that has formed a cluster must have a log. The log's first entry must list the same members as `identity`.
   * - While a server is still forming the cluster, its log may be missing or empty.
   */
  #checkBeginning(
    directory: string,
    identity: DirectoryIdentity,
    { log, firstEntry, findings }: LogCheck,
  ): void {
    if (identity.state !== "forming" && identity.state !== "formed" && identity.state !== "joined") {
      if (log !== undefined)
        this.#find(
          "IDENTITY",
          directory,
          "a log, although the identity names no cluster",
          "the identity of its node",
        );
      return;
    }
    if (log === undefined) {
      if (identity.state === "formed" && findings.length === 0)
        this.#find("CORRUPTION", directory, "no log", `the log of a member of cluster ${identity.clusterId}`);
      return;
    }
    // The log's first entry must list the same members as the identity file. Skip this check in two cases:
    // - Compaction has removed that entry.
    // - The server joined an existing cluster, so its identity file lists no members.
    const firstIndex = identity.origin === undefined ? 1 : restoredEntry.index + 1;
    if (log.firstIndex > firstIndex || identity.state === "joined") return;
    const isForming = identity.state === "forming" && log.lastIndex < firstIndex;
    const isSame =
      log.firstIndex === firstIndex &&
      firstEntry?.kind === "config" &&
      equalBytes(firstEntry.data, encodeMembers(identity.members));
    // If the first entry could not be read and `findings` already lists corruption in the log, do not report it twice.
    if (isSame || isForming || (firstEntry === undefined && findings.length > 0)) return;
    const found = firstEntry === undefined ? "a log without entries" : "another first entry";
    this.#find(
      "CORRUPTION",
      directory,
      found,
      "the entry that formed the cluster, with the members of the identity",
    );
  }

  /** If the directory was restored from a backup, checks that its store exists and began with the backup's data. */
  #checkPrepared(
    directory: string,
    { state, origin }: DirectoryIdentity,
    store: StoreSummary | undefined,
  ): void {
    if (origin === undefined || state === "restoring") return;
    if (store === undefined)
      this.#find("CORRUPTION", directory, "no store", "the state of the backup that it was prepared from");
    else if (store.logStart.index < restoredEntry.index)
      this.#find(
        "CORRUPTION",
        directory,
        "a store that began empty",
        "the state of the backup that it was prepared from",
      );
  }

  /** Checks that the log has the last entry that the store has applied. */
  #checkApplied(directory: string, store: StoreSummary): void {
    const { applied } = store;
    const term = this.#log?.termOf(applied.index);
    const { logStart } = store;
    if (
      logStart.index > 0 &&
      applied.index === logStart.index &&
      term !== applied.term &&
      this.#log?.log !== undefined
    ) {
      this.#notes.push(
        `The store has the state of another node up to entry ${applied.index}, which it was just given: the next start ` +
          "begins the log anew after it",
      );
      return;
    }
    // Check that the Raft log contains the last entry that the store has applied.
    // If the entry is not found because the log is missing or corrupt, add no second error: `checkLog` reports the cause.
    if (this.#log?.log === undefined || term === applied.term) return;
    if (term === undefined && this.#log.findings.length > 0) return;
    const { lastIndex } = this.#log.log;
    this.#find(
      "CORRUPTION",
      `${this.#directory}/log`,
      term === undefined
        ? `no entry ${applied.index}: it ends at entry ${lastIndex}`
        : `entry ${applied.index} of term ${term}`,
      `entry ${applied.index} of term ${applied.term}, which "${directory}/MANIFEST" says was applied`,
    );
  }

  #noteLog(check: LogCheck): void {
    const { torn } = check;
    if (torn !== undefined)
      this.#notes.push(
        `"${torn.path}" has a torn tail of ${plural(torn.bytes, "byte")} at byte ${torn.offset}: the next start cuts it ` +
          "off, and nothing that was acknowledged is in it",
      );
    this.#noteFiles(check);
  }

  #noteFiles({ leftovers, strangers }: { leftovers: readonly string[]; strangers: readonly string[] }): void {
    if (leftovers.length > 0)
      this.#notes.push(
        `${plural(leftovers.length, "file")} left over from what was cut off or replaced, which the next start removes: ` +
          list(leftovers),
      );
    if (strangers.length > 0)
      this.#notes.push(`${plural(strangers.length, "file")} that kvraft did not write: ${list(strangers)}`);
  }

  #find(code: ErrorCode, file: string, found: string, wanted: string): void {
    this.#findings.push({ code, file, found, wanted });
  }
}

function adviceOn(code: ErrorCode): string | Advice {
  switch (code) {
    case "FORMAT":
      return "use the version of kvraft that wrote it";
    case "IDENTITY":
      return joined(
        "use the directory as a whole, as the node wrote it; if parts of it are lost, ",
        advice.replaceNode,
      );
    case "IO_ERROR":
      return joined(
        "let this user read it and check the disk; if the disk has lost it, ",
        advice.replaceNode,
      );
    default:
      return advice.replaceNode;
  }
}

/** Formats up to `namesShown` paths for a message, followed by "..." if there are more. */
function list(paths: readonly string[]): string {
  const shown = paths.slice(0, namesShown).map((path) => `"${path}"`);
  return paths.length > namesShown ? `${shown.join(", ")}, ...` : shown.join(", ");
}

const namesShown = 5;
