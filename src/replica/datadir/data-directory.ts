import { formatAddresses } from "../../address/address.ts";
import type { ServerConfig } from "../../config/config.ts";
import type { Disk } from "../../env/disk/disk.ts";
import { replaceFile } from "../../env/disk/replace-file.ts";
import type { Env } from "../../env/env.ts";
import { manifestPath } from "../../leveldb/directory-names.ts";
import { type Applied, readManifest } from "../../leveldb/manifest.ts";
import { removeStoreLeftovers } from "../../leveldb/run/run-directory.ts";
import type { Store } from "../../leveldb/store.ts";
import { advice, joined } from "../../lib/advice.ts";
import { assert } from "../../lib/assert.ts";
import { type Bytes, equalBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { KvraftError, LostDirectory, messageOf } from "../../lib/error.ts";
import type { FileScrub } from "../../lib/file-scrub.ts";
import type { Entry, Index, NodeId } from "../../raft/types.ts";
import { removeLogLeftovers } from "../../raftlog/leftovers.ts";
import type { LogOwner } from "../../raftlog/log-options.ts";
import { Persister } from "../../raftlog/persister.ts";
import { featureLevelCommand } from "../../wire/command.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import { checkFeatureLevel, minClusterLevel, supportedLevel } from "../../wire/feature-level.ts";
import { BootList } from "../boots/boot-list.ts";
import { BootStore } from "../boots/boot-store.ts";
import { decodeMembers, encodeMembers, type Members } from "../members/members.ts";
import {
  aloneIdentity,
  type DirectoryIdentity,
  type Identity,
  isStarted,
  readIdentity,
  writeIdentity,
} from "./identity.ts";
import { newId } from "./ids.ts";

/**
 * The data directory of a node. It contains:
 *
 * - `identity`: which node the directory belongs to
 * - `LOCK`: keeps other processes out
 * - `boots`: the list of this node's process starts
 * - `admitted`: the last known process start, term and log index of each other node
 * - `log`: the Raft log
 * - `store`: the store
 * - `standby-seed`: files without data, such as those that keep a little space free (scratch.ts)
 * - `condemned`: exists only if this node's replicated state was found to differ from that of a majority
 * - `condemned-boots`: exists only if the directory is a copy, or was rolled back to an earlier state
 *
 * When one of the last two files exists, no server may use the directory. `offline/layout.ts` lists all other names.
 *
 * Opening fails, without changing anything, if the directory belongs to another node or its files contradict each other.
 */
export class DataDirectory {
  /** Changed only by `store`. */
  identity: Identity;
  /** The on-disk list of this node's process starts, including the current one. */
  readonly boots: BootList;
  readonly memory: BootStore;
  readonly #env: Env;
  readonly #config: ServerConfig;
  readonly #report: (line: string) => void;
  #log: Persister | undefined;
  /**
   * Called when `BootStore` fails to write its file. That file holds the last known boot (process start), term and log
   * index of each peer.
   */
  failed: (error: Error) => void = () => {};

  constructor(env: Env, config: ServerConfig, identity: Identity, report: (line: string) => void) {
    this.#env = env;
    this.#config = config;
    this.identity = identity;
    this.#report = report;
    this.memory = BootStore.open(env.disk, config.dataDir, (error) => this.failed(error));
    try {
      this.boots = BootList.begin(env.disk, config.dataDir, newId(env));
    } catch (error) {
      this.memory.close();
      throw error;
    }
  }

  /** Returns the scrub (background corruption check) of the files `identity`, `boots`, `admitted` and `MANIFEST`. */
  scrub(): FileScrub {
    return { bytes: 0, isLive: () => true, steps: this.#checkSmallFiles() };
  }

  *#checkSmallFiles(): Generator<number, void> {
    const [{ disk }, { dataDir }] = [this.#env, this.#config];
    for (const name of ["identity", "boots", "admitted", "store/MANIFEST"])
      disk.forgetCached?.(`${dataDir}/${name}`);
    yield 0;
    readIdentity(disk, dataDir);
    BootList.check(disk, dataDir);
    BootStore.check(disk, dataDir);
    readManifest(disk, this.storeDirectory);
  }

  get storeDirectory(): string {
    return `${this.#config.dataDir}/store`;
  }

  /**
   * Opens and verifies the Raft log. Later calls return the same log.
   *
   * If the disk is full, this call may delete the log entries up to `applied` to make room. So the store must already have
   * synced their changes to disk.
   */
  openLog(owner: LogOwner, applied: Applied = { index: 0, term: 0 }): Persister {
    const { segmentBytes, logTailEntries, logTailBytes } = this.#config.limits;
    if (this.#log !== undefined) return this.#log;
    const log = Persister.open(
      this.#env.disk,
      logDirectory(this.#config.dataDir),
      owner,
      {
        segmentBytesMax: segmentBytes,
        stored: { applied, tailEntries: logTailEntries, tailBytes: logTailBytes },
        batchMin: this.memory.logBatch,
      },
      this.#report,
    );
    this.#log = log;
    this.memory.followLog(() => log.lastBatch);
    return log;
  }

  /**
   * Writes a new cluster's first log entries, and calls `done` when they are durable. Safe to repeat after a crash.
   *
   * All founding nodes write the same entries: the list of members, and the highest feature level that they all support.
   *
   * The entries normally start at index 1. If the cluster was restored from a backup, the backup counts as a snapshot at
   * index 1, and the entries start at index 2. So a server that joins such a cluster must first fetch a snapshot.
   */
  bootstrap(identity: Identity, done: (error?: Error) => void): void {
    const start = identity.origin === undefined ? undefined : restoredEntry;
    const index = 1 + (start?.index ?? 0);
    const entries = foundingEntries(identity, index);
    const log = this.openLog(identity);
    if (log.lastIndex < index) {
      const hardState = { term: 1, vote: undefined, commit: 0 };
      log.saveRaftState({ hardState, entries, start }, done);
      return;
    }
    const found =
      log.firstIndex === index ? log.slice(index, index + entries.length, Number.POSITIVE_INFINITY) : [];
    const isSame = entries.every(
      ({ kind, data }, at) => found[at]?.kind === kind && equalBytes(found[at].data, data),
    );
    done(
      isSame
        ? undefined
        : corruptLog(this.#config.dataDir, "its first entries are not those that form its cluster"),
    );
  }

  /** Writes a marker file with the reason `why`, which prevents any server from starting on this directory again. */
  quarantine(what: UnusableReason, why: string): void {
    const name = what === "state" ? quarantineName : rolledBackName;
    try {
      replaceFile(this.#env.disk, this.#config.dataDir, name, toUtf8(why));
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#report(error.message);
    }
  }

  /**
   * An error if the data directory was removed, moved or replaced while this server ran, otherwise undefined. After such an
   * error, this process must not create or rename files under the directory's path.
   */
  get whyGone(): KvraftError | undefined {
    const { dataDir } = this.#config;
    if (this.boots.isIn(this.#env.disk, dataDir)) return undefined;
    return new KvraftError("NOT_FOUND", {
      action: `go on with "${dataDir}"`,
      problem: "it was removed, moved or replaced while this server used it. Nothing more is written there",
      advice: joined(
        "If the directory still exists, put it back and start the server; else ",
        advice.replaceNode,
      ),
    });
  }

  /** Records that this node has joined a cluster, perhaps under an id that it has claimed. Returns the new identity. */
  joined(clusterId: string, nodeId = this.identity.nodeId): Identity {
    this.store({ ...aloneIdentity(this.identity.place, nodeId), state: "joined", clusterId });
    return this.identity;
  }

  /** Replaces the identity, and returns when it is durable. */
  store(identity: Identity): void {
    writeIdentity(this.#env.disk, this.#config.dataDir, identity);
    this.identity = identity;
  }

  get isWriting(): boolean {
    return this.memory.isWriting || this.#log?.isSaving === true;
  }

  get hasLog(): boolean {
    return hasLog(this.#env.disk, this.#config.dataDir);
  }

  /**
   * Closes the files. On a clean shutdown (`isInOrder`), first records where the log ends. The next start can then detect
   * whether the log was replaced by an older copy.
   */
  close(isInOrder: boolean): void {
    try {
      if (isInOrder) this.memory.writeEnd();
    } catch (error) {
      this.#report(
        `Could not store how far the log goes: ${messageOf(error)}. The next start may not notice a log that was reverted`,
      );
    }
    this.#log?.close();
    this.memory.close();
    this.boots.close();
  }
}

/**
 * Why no server may use a data directory any more:
 *
 * - `state`: the replicated state in the directory differs from that of a majority of the cluster.
 * - `boots`: the directory is a copy or was rolled back, so it may lack votes and log entries on which other members rely.
 */
export type UnusableReason = "state" | "boots";

/**
 * Opens the data directory. If it is empty, initializes it for a new node. `isJoining` is true if the server was started
 * with `--join`. `level` is the highest feature level that the server supports. Throws if the directory was restored from a
 * backup with a higher level.
 */
export function openDataDirectory(
  env: Env,
  config: ServerConfig,
  isJoining: boolean,
  report: (line: string) => void,
  level = supportedLevel,
): DataDirectory {
  const { dataDir } = config;
  const found = checkDataDirectory(env.disk, config, isJoining, report, level);
  if (found !== undefined) {
    const identity = isStarted(found) ? found : startPrepared(env, config, found);
    removeLeftovers(env, dataDir, identity, report);
    if (identity.state !== "formed" && identity.state !== "joined") createBoots(env.disk, dataDir);
    // The previous process may have renamed a file and crashed before it synced the directory. A power cut could still undo
    // that rename. Sync now, before this process reports the file's contents to its peers.
    env.disk.syncFolder(dataDir);
    return new DataDirectory(env, config, identity, report);
  }
  createBoots(env.disk, dataDir);
  const identity = aloneIdentity(config.me, newId(env) as NodeId);
  writeIdentity(env.disk, dataDir, identity);
  return new DataDirectory(env, config, identity, report);
}

/** The checks of `openDataDirectory`, which change nothing. Returns the identity, or undefined for an empty directory. */
export function checkDataDirectory(
  disk: Disk,
  config: ServerConfig,
  isJoining = false,
  report: (line: string) => void = () => {},
  level = supportedLevel,
): DirectoryIdentity | undefined {
  const { dataDir } = config;
  let found = readIdentity(disk, dataDir);
  if (found === undefined) {
    for (const part of [logDirectory(dataDir), `${dataDir}/store`])
      if (disk.list(part).length > 0)
        throw new LostDirectory({
          action: `use "${dataDir}"`,
          problem:
            `"${part}" holds data, but the file identity is missing, so this server cannot tell which node the ` +
            "data belongs to",
          advice: advice.replaceNode,
        });
    return undefined;
  }
  assert(found.state !== "restoring", "an interrupted restore is refused before its directory is opened");
  // etcd's flags give a member no fixed position in a list of servers, so the position is checked only while the cluster
  // forms.
  const hasNoPlace = config.etcd?.nativeClients === true;
  if (hasNoPlace && found.state === "alone" && found.origin === undefined)
    found = { ...found, place: config.me };
  if (!hasNoPlace || found.state !== "formed") checkIdentity(config, found);
  checkFeatureLevel(`"${dataDir}"`, found.origin?.level ?? 1, level);
  if (isJoining) checkMayJoin(config, found, report);
  if (found.state === "formed") checkHasLog(disk, dataDir);
  if (found.origin !== undefined && found.state !== "formed") checkPrepared(disk, config, found);
  const quarantine = quarantineOf(disk, dataDir);
  if (quarantine === undefined) return found;
  throw quarantine.what === "state"
    ? new KvraftError("CORRUPTION", quarantine.why)
    : new LostDirectory(quarantine.why);
}

/**
 * Completes the installation of a snapshot if a crash has interrupted it. An installation first replaces the store's
 * content, and then resets the log to begin after the snapshot. This function does the second step if it is missing.
 */
export function followStore(log: Persister, { logStart, applied }: Store): void {
  const isLatest = logStart.index === applied.index && logStart.index >= log.firstIndex - 1;
  if (isLatest && log.term(logStart.index) !== logStart.term) log.restartSync(logStart);
}

/** Returns the reason if `DataDirectory.quarantine` has marked this directory as unusable, otherwise undefined. */
export function quarantineOf(disk: Disk, dataDir: string): { what: UnusableReason; why: string } | undefined {
  for (const [what, name] of [
    ["state", quarantineName],
    ["boots", rolledBackName],
  ] as const) {
    const bytes = disk.read(`${dataDir}/${name}`);
    if (bytes !== undefined) return { what, why: fromUtf8(bytes) };
  }
  return undefined;
}

/**
 * Creates two files if they are missing: `boots`, which lists all starts of this node, and `admitted`, which holds what this
 * node knows about its peers. Never call this for a node that is already in a cluster. There, a missing file means that the
 * directory has lost data, and a new empty file would hide that.
 */
export function createBoots(disk: Disk, dataDir: string): void {
  BootList.create(disk, dataDir);
  BootStore.create(disk, dataDir);
}

export function corruptLog(dataDir: string, why: string): KvraftError {
  return new KvraftError("CORRUPTION", {
    action: `use "${logDirectory(dataDir)}"`,
    problem: why,
    advice: advice.replaceNode,
  });
}

/**
 * The last applied log entry (index and term) of a store that was restored from a backup. The backup acts as a Raft snapshot
 * at this entry, so the log of the new cluster begins at index 2.
 */
export const restoredEntry: Applied = { index: 1, term: 1 };

/**
 * Returns the feature level of a new cluster: the highest that all its founding members support. A restore, a quorum
 * recovery or a standby's first copy must not finalize an upgrade, so it adds no level that needs finalization.
 */
export function foundingLevel({ members: { list }, origin }: Identity): FeatureLevel {
  const levelMax = origin === undefined ? Infinity : Math.max(origin.level, minClusterLevel);
  return list.length === 0 ? 1 : Math.min(levelMax, ...list.map(({ level = 1 }) => level));
}

/**
 * Returns the first entries of a new cluster's log, starting at `index`: the list of members, and then a command that sets
 * the feature level, if that is above 1. See `DataDirectory.bootstrap`.
 */
function foundingEntries(identity: Identity, index: Index): Entry[] {
  const entries: Entry[] = [{ kind: "config", term: 1, index, data: encodeMembers(identity.members) }];
  const level = foundingLevel(identity);
  if (level > 1)
    entries.push({ kind: "command", term: 1, index: index + 1, data: featureLevelCommand(level) });
  return entries;
}

const quarantineName = "condemned";
const rolledBackName = "condemned-boots";

function logDirectory(dataDir: string): string {
  return `${dataDir}/log`;
}

/**
 * Removes files that an interrupted process has left behind. Call before the first write: on a full disk, that write needs
 * the space they occupy.
 */
function removeLeftovers(
  env: Env,
  dataDir: string,
  identity: Identity,
  report: (line: string) => void,
): void {
  removeStoreLeftovers(env, `${dataDir}/store`, report);
  removeLogLeftovers(env.disk, logDirectory(dataDir), identity, report);
}

/**
 * Creates and saves the node id of a directory that was restored from a backup. This happens at the server's first start,
 * not during the restore. So if an operator copies the directory before that start, each copy becomes a different node.
 * A directory imported from etcd keeps its member id, but may vote only after all founding members have formed the cluster.
 */
function startPrepared(env: Env, config: ServerConfig, { place, origin }: DirectoryIdentity): Identity {
  const nodeId = origin?.founders?.servers[place]?.nodeId ?? (newId(env) as NodeId);
  const identity = aloneIdentity(place, nodeId, origin);
  writeIdentity(env.disk, config.dataDir, identity);
  return identity;
}

/**
 * Checks a data directory that was restored from a backup. Throws if it was made for a different list of servers.
 * Called at each start until the cluster is formed.
 */
function checkPrepared(disk: Disk, { dataDir, servers }: ServerConfig, { origin }: DirectoryIdentity): void {
  const found = formatAddresses(servers);
  if (origin!.founders === undefined && origin!.servers !== found)
    throw new KvraftError(
      "IDENTITY",
      `Cannot use "${dataDir}": it was prepared from a backup for the servers ${origin!.servers}, and the configuration ` +
        `lists ${found}; give that list, or move the directory aside and run "kvraft snapshot restore" again on each server`,
    );
  const store = `${dataDir}/store`;
  const manifest = disk.exists(manifestPath(store)) ? readManifest(disk, store) : undefined;
  const isRestored = (entry: Applied | undefined) =>
    entry?.index === restoredEntry.index && entry.term === restoredEntry.term;
  if (isRestored(manifest?.applied) && isRestored(manifest?.logStart)) return;
  throw new KvraftError(
    "CORRUPTION",
    `Cannot use "${dataDir}/store": it does not hold the data that the restore wrote; move the directory aside and run ` +
      '"kvraft snapshot restore" again',
  );
}

function hasLog(disk: Disk, dataDir: string): boolean {
  return disk.list(logDirectory(dataDir)).some((name) => name.endsWith(".log"));
}

/**
 * Throws if the Raft log is missing. With a new, empty log the node would forget its vote, and could vote twice in a term.
 */
function checkHasLog(disk: Disk, dataDir: string): void {
  if (!hasLog(disk, dataDir))
    throw corruptLog(dataDir, "there is no log, and this node is a member of a formed cluster");
}

/**
 * Checks the data directory of a server started with `--join`. Throws if the directory is meant for a new cluster: the
 * server has begun to form one, or a backup was restored to form one.
 *
 * If the directory already belongs to a cluster, `--join` is ignored, so that all servers can share one command line. If
 * this server is a founding member of that cluster, it also logs a note, because the operator may have wanted to join a
 * different cluster.
 */
function checkMayJoin(
  { dataDir, servers }: ServerConfig,
  { state, clusterId, origin }: DirectoryIdentity,
  report: (line: string) => void,
): void {
  if (state === "formed")
    report(
      `--join does nothing: "${dataDir}" belongs to a server that helped to form cluster ${clusterId}, and this server ` +
        "goes on there. If it is to join another cluster, stop it, move the directory aside, and start it with --join",
    );
  if (state === "formed" || state === "joined" || (state === "alone" && origin === undefined)) return;
  const why = origin === undefined ? "has begun to form one" : "was prepared from a backup, to form one";
  const otherwise =
    servers.length > 1
      ? " if a cluster runs already. If you are restoring or forming the whole cluster, start without --join"
      : ". Without --join, the server forms a separate cluster";
  throw new KvraftError(
    "IDENTITY",
    `Cannot join a cluster: the data directory "${dataDir}" ${why}; move it aside first${otherwise}`,
  );
}

function checkIdentity(config: ServerConfig, identity: DirectoryIdentity): void {
  const { dataDir, me } = config;
  if (identity.state !== "joined" && identity.origin?.founders === undefined && identity.place !== me)
    throw new KvraftError("IDENTITY", {
      action: `use "${dataDir}"`,
      problem: `it belongs to the server at index ${identity.place} of the list`,
      advice: advice.otherPlace(me, identity.place),
    });
}

/** Throws if the Raft log lacks the last entry that the store has applied. */
export function checkApplied(log: Persister, store: Store, dataDir: string): void {
  const problem = appliedProblem(log, store);
  if (problem !== undefined) throw corruptLog(dataDir, problem);
}

/** Describes the problem if the log lacks the last entry that the store has applied. Otherwise returns undefined. */
export function appliedProblem(log: Persister, store: Store): string | undefined {
  const { index, term } = store.applied;
  if (log.term(index) === term) return undefined;
  return (
    `the store has applied entry ${index} of term ${term}, and the log ` +
    `${index > log.lastIndex ? `ends at ${log.lastIndex}` : `has it in term ${log.term(index)}`}`
  );
}

/** Returns the members that a configuration entry holds. Throws a KvraftError when they cannot be read. */
export function decodeLogMembers(data: Bytes, dataDir: string): Members {
  try {
    return decodeMembers(data);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw corruptLog(dataDir, error.message);
  }
}
