/** Builds the data directory of a new cluster of one from a stopped node, as a save and a restore would. */

import { formatAddresses } from "../../address/address.ts";
import type { CheckedBackup } from "../../backup/backup-reader.ts";
import { ContentChecksum } from "../../backup/content-checksum.ts";
import { LastEventRows } from "../../backup/last-events.ts";
import { restoreInPlace } from "../../backup/restore-in-place.ts";
import { restoredRevision } from "../../backup/restored-state.ts";
import { type SavedRow, savedRowOf } from "../../backup/state-row.ts";
import type { Logger, ServerConfig } from "../../config/config.ts";
import type { Env } from "../../env/env.ts";
import { runInSlices } from "../../env/in-slices.ts";
import { stateRetention } from "../../kv/history/state-retention.ts";
import { userKey, userKeysEnd } from "../../kv/keys.ts";
import { readMeta } from "../../kv/meta.ts";
import { checkTables, linkStore } from "../../leveldb/linked-copy.ts";
import { storeExists } from "../../leveldb/run/run-directory.ts";
import { Store } from "../../leveldb/store.ts";
import { compareBytes, emptyBytes } from "../../lib/bytes.ts";
import { isCorruption } from "../../lib/corrupt-file.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";
import { names } from "../../offline/layout.ts";
import { deleteNodeFiles } from "../../offline/node-files.ts";
import { restoreIntoDirectory } from "../../offline/restore.ts";
import type { StoppedNode } from "../../offline/stopped-node.ts";
import type { NodeId } from "../../raft/types.ts";
import { openDataDirectory, restoredEntry } from "../../replica/datadir/data-directory.ts";
import {
  type Identity,
  type Origin,
  unstartedIdentity,
  writeIdentity,
} from "../../replica/datadir/identity.ts";
import { newId } from "../../replica/datadir/ids.ts";
import { membersOf } from "../../replica/members/members.ts";
import { ownProfile } from "../../replica/members/profile.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import type { StartProgress } from "./start-progress.ts";

export interface ForcedNode {
  readonly clusterId: string;
  readonly keys: number;
  readonly revision: number;
}

export interface Forcing {
  readonly env: Env;
  readonly config: ServerConfig;
  /** The highest feature level that this build supports. */
  readonly level: FeatureLevel;
  readonly log: Logger;
  readonly progress: StartProgress;
}

/** What a directory with the identity `prepared` holds. */
interface Prepared extends Omit<ForcedNode, "clusterId"> {
  readonly origin: Origin;
}

interface Content {
  keys: number;
  expiringKeys?: number;
  bytes: number;
}

const mebibyte = 1024 * 1024;
/** The store adds this much to each row, and leaves a part of its pages empty. */
const [rowOverheadBytes, pageOverhead] = [32, 1.25];
/** Room for the new log and the small files. */
const reserveBytes = 8 * mebibyte;

/** Builds the directory `force-new`, and resolves when it is durable. */
export async function buildForcedNode(forcing: Forcing, node: StoppedNode): Promise<ForcedNode> {
  const { env, config, level } = forcing;
  const built = { ...config, dataDir: `${config.dataDir}/${names.forceNew}` };
  const { origin, ...state } =
    (await linkState(forcing, node, built.dataDir)) ?? (await rewriteState(forcing, node, built));
  const { clusterId } = origin.founders!;
  await found(env, built, level, clusterId);
  return { ...state, clusterId };
}

/** Shares the files of the old store. Returns undefined if one of them is corrupt, or cannot be linked. */
async function linkState(
  forcing: Forcing,
  node: StoppedNode,
  directory: string,
): Promise<Prepared | undefined> {
  const { env, config, log, progress } = forcing;
  const oldStore = `${config.dataDir}/${names.store}`;
  if (!storeExists(env.disk, oldStore)) return undefined;
  try {
    const liveBytes = await runInSlices(checkTables(env, oldStore), progress("checking"), env.clock);
    // Require space for a second copy of the state: merges will soon rewrite it, while the old node keeps its files.
    checkSpace(env, config.dataDir, liveBytes + node.unappliedBytes * pageOverhead);
  } catch (error) {
    if (!isCorruption(error)) throw error;
    log("warn", `forcing a new cluster: ${error.message}. Trying to copy the keys without that part`);
    return undefined;
  }
  env.disk.createFolder(directory, "private");
  if (!linkStore(env.disk, oldStore, `${directory}/${names.store}`, restoredEntry)) {
    log("info", "forcing a new cluster: hard links fail in the data directory, so the keys are copied");
    deleteNodeFiles(env.disk, directory);
    return undefined;
  }
  const { level, ...state } = await updateCopy(forcing, node, `${directory}/${names.store}`);
  // A dummy checksum is enough: only founding members compare checksums, and this cluster has just one.
  const origin = soleOrigin(env, config, { level, checksum: "0".repeat(64) });
  writeIdentity(env.disk, directory, unstartedIdentity("prepared", 0, origin));
  return { ...state, origin };
}

/** Durably adds the rest of the log to the linked store, and what a restore changes. */
async function updateCopy(
  { env, config, level, progress }: Forcing,
  node: StoppedNode,
  directory: string,
): Promise<Omit<Prepared, "origin"> & { readonly level: FeatureLevel }> {
  const flushed = Promise.withResolvers<void>();
  // The store's worker may fail before the promise is awaited.
  flushed.promise.catch(() => {});
  const store = Store.open(env, directory, {
    ...stateRetention,
    flushed: flushed.resolve,
    failed: flushed.reject,
  });
  try {
    await runInSlices(node.replayOnCopy(store), progress("replaying the log"), env.clock);
    const meta = readMeta(store, level);
    const revision = revisionAfter(config, meta);
    const show = progress("writing");
    await runInSlices(restoreInPlace(store, revision, level), () => show({ done: 0, total: 1 }), env.clock);
    store.seal(restoredEntry);
    const keys = await runInSlices(countKeys(store), progress("counting"), env.clock);
    await flushed.promise;
    return { keys, revision, level: meta.level };
  } finally {
    store.close();
  }
}

function* countKeys(store: Store): Generator<ExaminationProgress, number> {
  const total = store.state.runs.runs.reduce((sum, { rows }) => sum + rows, 0);
  let done = 0;
  for (let start = userKey(emptyBytes); compareBytes(start, userKeysEnd) < 0; yield { done, total }) {
    const { count, end } = store.countSome({ start, end: userKeysEnd });
    [done, start] = [done + count, end];
  }
  return done;
}

/**
 * Rebuilds the store as a backup and a restore would, but without a file. Old versions of keys are not read, so corruption
 * in them does no harm.
 */
async function rewriteState(
  { env, config, progress }: Forcing,
  node: StoppedNode,
  built: ServerConfig,
): Promise<Prepared> {
  await runInSlices(node.replay(), progress("replaying the log"), env.clock);
  const state = await runInSlices(describe(node), progress("reading"), env.clock);
  checkSpace(env, config.dataDir, state.bytes * pageOverhead);
  const revision = revisionAfter(config, state);
  const origin = soleOrigin(env, config, state);
  env.disk.createFolder(built.dataDir, "private");
  await restoreIntoDirectory(
    state,
    savedRows(node),
    { revision, place: 0, origin },
    { env, config: built, progress: progress("writing") },
  );
  return { keys: state.keys, revision, origin };
}

/**
 * Returns the revision at which the forced cluster starts. Only a primary's jumps ahead; a standby must keep its source's
 * revisions.
 */
function revisionAfter({ etcd }: ServerConfig, state: Pick<CheckedBackup, "revision" | "standby">): number {
  return etcd?.keepRevision || (state.standby?.role.role ?? "primary") !== "primary"
    ? state.revision
    : restoredRevision(state);
}

/**
 * Returns the origin of a new cluster with only this server. The ids are new, so that old members and this node refuse each
 * other.
 */
export function soleOrigin(
  env: Env,
  { servers, me }: ServerConfig,
  { checksum, level }: Pick<Origin, "checksum" | "level">,
): Origin {
  const founders = { clusterId: newId(env), servers: [{ ...servers[me]!, nodeId: newId(env) as NodeId }] };
  return { checksum, level, servers: formatAddresses(founders.servers), founders };
}

function* savedRows(node: StoppedNode): Generator<SavedRow> {
  for (const row of node.rows()) {
    const saved = savedRowOf(row);
    if (saved !== undefined) yield saved;
  }
}

/**
 * Returns what a backup of the node would say of itself. It reads every row, so corruption shows before anything is written.
 */
function* describe(node: StoppedNode): Generator<ExaminationProgress, CheckedBackup> {
  const hash = new ContentChecksum();
  const events = new LastEventRows();
  const content: Content = { keys: 0, bytes: 0 };
  const total = node.bytes;
  for (const stored of node.rows()) {
    yield { done: content.bytes, total };
    events.see(stored);
    const row = savedRowOf(stored);
    if (row === undefined) continue;
    hash.add(row);
    content.bytes += stored.key.length + stored.value.length + rowOverheadBytes;
    if ("key" in row) content.keys++;
    // As in a backup file, `expiringKeys` is present, if only as 0, whenever the state has rows other than keys.
    else content.expiringKeys ??= 0;
    if (stored.expires !== undefined) content.expiringKeys = (content.expiringKeys ?? 0) + 1;
  }
  const { clusterId, index, term } = node;
  const origin = { clusterId, index, term, createdAt: "", version: "" };
  const meta = node.readMeta();
  return {
    ...origin,
    ...meta,
    ...content,
    checksum: hash.finish(new Map()),
    lastEvents: () => events.eventsOf(meta.revision),
  };
}

function checkSpace(env: Env, dataDir: string, bytes: number): void {
  const neededBytes = bytes + reserveBytes;
  const freeBytes = env.freeDiskBytes?.(dataDir);
  if (freeBytes === undefined || freeBytes >= neededBytes) return;
  throw new KvraftError(
    "NO_SPACE",
    `Cannot force a new cluster from "${dataDir}": the new state needs about ${Math.ceil(neededBytes / mebibyte)} MiB ` +
      `beside the old one, and the disk has ${Math.floor(freeBytes / mebibyte)} MiB free; nothing was changed. Free ` +
      "space, or copy the directory to a larger disk, and start again",
  );
}

/**
 * Forms the new cluster of one. This happens before its files replace the old ones, so that a `--join` left in a service's
 * command line finds a member, and is ignored.
 */
async function found(env: Env, config: ServerConfig, level: FeatureLevel, clusterId: string): Promise<void> {
  const directory = openDataDirectory(env, config, false, () => {}, level);
  try {
    const profile = ownProfile(config, Math.min(level, config.levelMax ?? level));
    const members = membersOf([{ nodeId: directory.identity.nodeId, ...profile, role: "voter" }], []);
    const identity: Identity = { ...directory.identity, state: "formed", clusterId, members };
    await new Promise<void>((resolve, reject) =>
      directory.bootstrap(identity, (error) => (error === undefined ? resolve() : reject(error))),
    );
    writeIdentity(env.disk, config.dataDir, identity);
  } finally {
    directory.close(false);
  }
}
