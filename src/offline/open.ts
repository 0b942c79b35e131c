/** The one way into a data directory: find the node's files, refuse what the purpose cannot use, and lock. */
import type { Disk, DiskLock } from "../env/disk/disk.ts";
import { refuseEtcdDirectory } from "../env/disk/etcd-directory.ts";
import { isDirectory, namesIn } from "../env/disk/path-kind.ts";
import { type Advice, advice, joined, mayLackLocks } from "../lib/advice.ts";
import { assert, unreachable } from "../lib/assert.ts";
import { type ErrorCode, type Explanation, KvraftError } from "../lib/error.ts";
import { syncLogEnd } from "../raftlog/recovery.ts";
import { isSwapping, settleSwap } from "./forced-swap.ts";
import { type DirectoryState, type EtcdLayoutSettings, inspectDirectory, inspectMember } from "./inspect.ts";
import { createDataDirectory, layoutBelow, names, roleOf } from "./layout.ts";
import { finishSettingAside, type RejoinMark, setAsideDirectoryOf } from "./set-aside.ts";

/** Why a data directory is opened. The value is also the verb in error messages, as in "Cannot back up". */
export type Purpose = "use" | "check" | "back up" | "restore into" | "mark";

export interface OpenDirectory extends DiskLock, Disposable {
  readonly state: DirectoryState;
  /**
   * Throws LOCKED if the directory had no lock file when it was opened, and a server has started since. Call it after the
   * last read.
   */
  confirm(): void;
}

const whenLocked: Record<Purpose, { problem: string; advice: string | Advice }> = {
  use: {
    problem: "the directory is locked by another process",
    advice: joined("stop it, or ", advice.otherDirectory),
  },
  check: {
    problem: "another process uses it",
    advice: "stop the server that has it as its dataDir, and try again",
  },
  "back up": {
    problem: "a server uses it",
    advice: "stop that server, or back up the running cluster without --data-dir",
  },
  "restore into": { problem: "another process uses the directory", advice: "stop the server first" },
  mark: { problem: "its server is running", advice: "stop that server first" },
};

/**
 * Returns the state of a directory, or throws the KvraftError that says why it does not serve the purpose. Changes nothing.
 * Except for a server, `path` may also be the directory `member`.
 */
export function findDirectory(
  disk: Disk,
  path: string,
  purpose: Purpose,
  etcd?: EtcdLayoutSettings,
): DirectoryState {
  const isMember =
    purpose !== "use" && isDirectory(disk, layoutBelow(path).db) && !disk.exists(`${path}/${names.identity}`);
  const state = isMember ? inspectMember(disk, path) : inspectDirectory(disk, path, etcd);
  const refusal = refusalOf(disk, state, purpose);
  if (refusal === undefined) return state;
  if (refusal instanceof KvraftError) throw refusal;
  throw new KvraftError(refusal.code, { action: `${purpose} "${path}"`, ...refusal });
}

/**
 * Like `findDirectory`, and locks the data directory. A server and a restore create it. A check and a backup write nothing.
 */
export function openDirectory(disk: Disk, path: string, purpose: Purpose): OpenDirectory {
  const { directory } = findDirectory(disk, path, purpose);
  // A server must be given the resolved directory: only the step before its start may import data or change the layout.
  if (purpose === "use" && directory !== path) refuseEtcdDirectory(disk, path, purpose);
  if (purpose === "use" || purpose === "restore into") createDataDirectory(disk, directory);
  // A new LOCK would belong to this user, and could keep the server's user out.
  const isUnlocked = (): boolean => !namesIn(disk, directory).includes(names.lock);
  const onlyReads = purpose === "check" || purpose === "back up";
  const lock = onlyReads && isUnlocked() ? undefined : lockDataDirectory(disk, directory, purpose);
  const release = (): void => lock?.release();
  try {
    // Another process may have changed the directory before this one got the lock.
    const state = findDirectory(disk, path, purpose);
    if (state.directory !== directory) throw lockedError(directory, purpose);
    if (onlyReads) syncLogEnd(disk, `${directory}/${names.log}`);
    const confirm = (): void => {
      if (lock === undefined && !isUnlocked()) throw lockedError(directory, purpose);
    };
    return { state, confirm, release, [Symbol.dispose]: release };
  } catch (error) {
    release();
    throw error;
  }
}

/** Locks the directory without checking its content. For steps that change the layout, which do their own checks. */
export function lockDataDirectory(
  disk: Disk,
  directory: string,
  purpose: Purpose = "use",
): DiskLock & Disposable {
  const lock = disk.lock(`${directory}/${names.lock}`);
  if (lock === undefined) throw lockedError(directory, purpose, `. ${mayLackLocks}`);
  return { release: () => lock.release(), [Symbol.dispose]: () => lock.release() };
}

/** Finishes what a crash has interrupted in a data directory that a server has locked. Returns the mark of a rejoin. */
export function finishInterrupted(disk: Disk, directory: string): RejoinMark | undefined {
  settleSwap(disk, directory);
  const mark = finishSettingAside(disk, directory);
  assert(!isSwapping(disk, directory) && mark?.stage !== "moving", "a directory has the files of one node");
  return mark;
}

function lockedError(directory: string, purpose: Purpose, otherCause = ""): KvraftError {
  const action = `${purpose === "use" ? "open" : purpose} "${directory}"`;
  const { problem, advice: remedy } = whenLocked[purpose];
  return new KvraftError("LOCKED", { action, problem, advice: joined(remedy, otherCause) });
}

type Refusal = KvraftError | (Explanation & { readonly code: ErrorCode }) | undefined;

function refusalOf(disk: Disk, state: DirectoryState, purpose: Purpose): Refusal {
  const interrupted = (step: string, more = ""): Refusal =>
    purpose === "use"
      ? undefined
      : {
          code: "FORMAT",
          problem: `its server was stopped while it ${step}`,
          advice: `start the server, which finishes that${more}`,
        };
  switch (state.kind) {
    case "refused":
      return { code: "FORMAT", problem: state.problem, advice: state.advice };
    case "etcd":
      assert(purpose === "use", "only a start imports");
      return undefined;
    case "moving":
    case "importing":
      return interrupted(`moved the data to "${state.directory}"`);
    case "swapping":
      return interrupted("forced a new cluster");
    case "setting aside":
      return interrupted("set its files aside for a rejoin", `. Its data is then in "${state.target}"`);
    case "empty":
    case "restoring":
    case "prepared":
    case "waiting":
    case "member":
    case "version 0.1":
    case "unreadable":
      return refusals[purpose](disk, state);
    default:
      return unreachable(state);
  }
}

/** For each purpose, returns why the directory cannot be used. Expects one database, and no half-finished move or import. */
const refusals: Record<Purpose, (disk: Disk, state: DirectoryState) => Refusal> = {
  use: (_, state) => {
    if (state.objection !== undefined) return { code: "FORMAT", ...state.objection };
    // Refuse only an unknown format. Corruption passes here, because a rejoin may repair it.
    if ("error" in state && state.error?.code === "FORMAT") return state.error;
    if (state.kind !== "restoring") return undefined;
    return {
      code: "IDENTITY",
      problem: "a restore into it was interrupted",
      advice: 'run "kvraft snapshot restore" again, which begins anew',
    };
  },
  check: (disk, state) => (state.kind === "empty" ? noNode(disk, state) : undefined),
  "back up": (disk, state) => {
    if (state.kind === "member" || (state.kind === "version 0.1" && state.identity.isMember))
      return undefined;
    if (state.kind === "empty" || state.kind === "unreadable") return noNode(disk, state);
    const origin = "identity" in state && "origin" in state.identity ? state.identity.origin : undefined;
    if (origin !== undefined)
      return {
        code: "IDENTITY",
        problem: "it was prepared from a backup, and its cluster is not formed yet",
        advice: `use that backup (checksum ${origin.checksum})`,
      };
    const problem = "its server is part of no cluster yet, and has no data";
    return { code: "IDENTITY", problem, advice: setAsideAdvice(disk, state.directory) };
  },
  "restore into": (disk, state) => {
    if (state.kind === "version 0.1") return state.error;
    if (isReplaceable(disk, state)) return undefined;
    return {
      code: "EXISTS",
      problem: "the directory is not empty",
      advice:
        "move what is there away, or name another one by --data-dir. One server of a cluster that lives is never " +
        "restored: move its directory aside and start it with --join",
    };
  },
  mark: (disk, state) => {
    if (state.kind === "version 0.1" || state.kind === "restoring") return refusals.use(disk, state);
    return state.kind === "empty" || state.kind === "unreadable" ? noNode(disk, state) : undefined;
  },
};

function noNode(disk: Disk, state: DirectoryState): Refusal {
  if ("error" in state && state.error !== undefined) return state.error;
  const lacks = state.kind === "empty" ? "no identity, no Raft log and no store" : "no identity";
  return {
    code: "NOT_FOUND",
    problem: disk.exists(state.directory)
      ? `it is not a data directory: it holds ${lacks}`
      : "there is no such directory",
    advice:
      setAsideAdvice(disk, state.directory) ??
      "name the dataDir of a server's configuration, or one of the directories serverN that kvraft dev keeps below its own",
  };
}

function setAsideAdvice(disk: Disk, directory: string): string | undefined {
  const aside = setAsideDirectoryOf(disk, directory);
  return aside && `a rejoin has set its earlier data aside, so name "${aside}"`;
}

/** Whether a restore destroys nothing that a server has stored, and nothing of a person's. */
function isReplaceable(disk: Disk, state: DirectoryState): boolean {
  const { directory } = state;
  if (disk.list(`${directory}/${names.log}`).length > 0) return false;
  if (state.kind === "restoring") return true;
  // An earlier restore may be replaced, but not the result of an import or a quorum recovery, which lists founders.
  if (state.kind === "prepared") return state.identity.origin?.founders === undefined;
  const found = namesIn(disk, directory);
  if (state.kind === "empty")
    return found.every((name) => roleOf(name) === "no data" || name === `${names.identity}.new`);
  if (state.kind !== "waiting" || state.identity.state !== "alone" || state.identity.origin !== undefined)
    return false;
  // Accept empty directories `log` and `store`, which remain after a rejoin has set their files aside.
  return found.every((name) =>
    roleOf(name) === "part" ? disk.list(`${directory}/${name}`).length === 0 : roleOf(name) !== undefined,
  );
}
