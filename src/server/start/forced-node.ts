/** Builds the data folder of a new cluster of one from a stopped node: a save and a restore, without a file between them. */

import type { CheckedBackup } from "../../backup/backup-reader.ts";
import { ContentChecksum } from "../../backup/content-checksum.ts";
import { LastEventRows } from "../../backup/last-events.ts";
import { restoredRevision } from "../../backup/restored-state.ts";
import { type SavedRow, savedRowOf } from "../../backup/state-row.ts";
import type { ServerConfig } from "../../config/config.ts";
import { names } from "../../directory/layout.ts";
import { prepareFolder } from "../../directory/restore.ts";
import type { StoppedNode } from "../../directory/stopped-node.ts";
import type { Env } from "../../env/env.ts";
import { runInTurns } from "../../env/in-turns.ts";
import type { FeatureLevel } from "../../kv/feature-level.ts";
import { formatAddresses } from "../../lib/address.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";
import type { NodeId } from "../../raft/types.ts";
import { openDataFolder } from "../../replica/folder/data-folder.ts";
import { type Identity, type Origin, writeIdentity } from "../../replica/folder/identity.ts";
import { newId } from "../../replica/folder/ids.ts";
import { membersOf } from "../../replica/members/members.ts";
import { ownProfile } from "../../replica/members/profile.ts";
import type { StartProgress } from "./start-progress.ts";

export interface ForcedNode {
  readonly clusterId: string;
  readonly keys: number;
  readonly revision: number;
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

/** Builds the folder `force-new`, and resolves when it is durable. `level` is the highest that the build supports. */
export async function buildForcedNode(
  env: Env,
  given: ServerConfig,
  level: FeatureLevel,
  node: StoppedNode,
  progress: StartProgress,
): Promise<ForcedNode> {
  await runInTurns(node.replay(), progress("replaying the log"), env.clock);
  const state = await runInTurns(describe(node), progress("reading"), env.clock);
  checkSpace(env, given.dataDir, state.bytes);
  const revision = given.etcd?.keepRevision ? state.revision : restoredRevision(state);
  const origin = soleOrigin(env, given, state);
  const config = { ...given, dataDir: `${given.dataDir}/${names.forceNew}` };
  env.disk.createFolder(config.dataDir, "private");
  await prepareFolder(
    state,
    savedRows(node),
    { revision, place: 0, origin },
    { env, config, progress: progress("writing") },
  );
  const { clusterId } = origin.founders!;
  await found(env, config, level, clusterId);
  return { clusterId, keys: state.keys, revision };
}

/** The ids are new, so that no old member accepts this node or is accepted by it. */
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

/** Returns what a backup of the node would say of itself. It reads every row, so damage shows before anything is written. */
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
    // As in a backup, the count is present if there are other rows than keys.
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
  const neededBytes = bytes * pageOverhead + reserveBytes;
  const freeBytes = env.freeDiskBytes?.(dataDir);
  if (freeBytes === undefined || freeBytes >= neededBytes) return;
  throw new KvraftError(
    "NO_SPACE",
    `Cannot force a new cluster from "${dataDir}": the new state needs about ${Math.ceil(neededBytes / mebibyte)} MiB ` +
      `beside the old one, and the disk has ${Math.floor(freeBytes / mebibyte)} MiB free; nothing was changed. Free ` +
      "space, or copy the folder to a larger disk, and start again",
  );
}

/** The cluster is formed before the swap, so that a `--join` left in a unit finds a member. */
async function found(env: Env, config: ServerConfig, level: FeatureLevel, clusterId: string): Promise<void> {
  const folder = openDataFolder(env, config, false, () => {}, level);
  try {
    const profile = ownProfile(config, Math.min(level, config.levelMax ?? level));
    const members = membersOf([{ nodeId: folder.identity.nodeId, ...profile, role: "voter" }], []);
    const identity: Identity = { ...folder.identity, state: "formed", clusterId, members };
    await new Promise<void>((resolve, reject) =>
      folder.bootstrap(identity, (error) => (error === undefined ? resolve() : reject(error))),
    );
    writeIdentity(env.disk, config.dataDir, identity);
  } finally {
    folder.close(false);
  }
}
