/** The setting `forceNewCluster`: decides whether the data directory becomes that of a new cluster of one. */

import { type Address, formatAddress, formatAddresses, parseAddress } from "../../address/address.ts";
import { peerAddressOf, type ServerConfig } from "../../config/config.ts";
import type { Env } from "../../env/env.ts";
import { sleep } from "../../env/tasks/waits.ts";
import { isCorruption } from "../../lib/corrupt-file.ts";
import { type ErrorCode, KvraftError, problemOf } from "../../lib/error.ts";
import { isForceSpent, settleSwap, swapNodes } from "../../offline/forced-swap.ts";
import { deleteNodeFiles, immovablePartOf } from "../../offline/node-files.ts";
import { finishInterrupted, openDirectory } from "../../offline/open.ts";
import type { RejoinMark } from "../../offline/set-aside.ts";
import { StoppedNode } from "../../offline/stopped-node.ts";
import { quarantineOf } from "../../replica/datadir/data-directory.ts";
import {
  type DirectoryIdentity,
  type Origin,
  readIdentity,
  unstartedIdentity,
  writeIdentity,
} from "../../replica/datadir/identity.ts";
import { ownProfile, peerAddressIn, sharesPeerUrl } from "../../replica/members/profile.ts";
import { supportedLevel } from "../../wire/feature-level.ts";
import type { KVServerOptions } from "../kv-server.ts";
import { ServerSecurity } from "../security/server-security.ts";
import { buildForcedNode, type ForcedNode, type Forcing as NodeForcing, soleOrigin } from "./forced-node.ts";
import { runningMembers } from "./old-cluster.ts";
import { whileAnswering } from "./preparing-ports.ts";
import { startProgress } from "./start-progress.ts";

type Forcing = KVServerOptions & NodeForcing;

const action = "force a new cluster from";
const afterwards =
  "Remove --force-new-cluster now. Move the data directory of each old member aside before it starts again: a " +
  "majority of them would go on serving the old cluster";

/**
 * Performs a quorum recovery: turns the data directory into a new cluster of one. Call it before `KVServer.start`, which
 * marks the setting as used. After a KvraftError, the old node is unchanged. Resolves with whether the node was already the
 * only member, so that its cluster has kept its id.
 */
export async function forceNewCluster(
  config: ServerConfig,
  options: KVServerOptions & { readonly env: Env },
  signal?: AbortSignal,
): Promise<boolean> {
  const { env, log = () => {}, level = supportedLevel } = options;
  using _directory = openDirectory(env.disk, config.dataDir, "use");
  const mark = finishInterrupted(env.disk, config.dataDir);
  if (isForceSpent(env.disk, config.dataDir)) {
    log(
      "warn",
      "--force-new-cluster is ignored, because the last start had it too; remove it. To force a new cluster again, " +
        "start once without it, and then with it",
    );
    return false;
  }
  const progress = startProgress(env.clock, (line) => log("info", `forcing a new cluster: ${line}`), signal);
  const forcing = { ...options, config, level, log, progress };
  try {
    const done = await whileAnswering(forcing, () => force(forcing, mark));
    log("warn", done ?? keptId(config));
    return done === undefined;
  } catch (error) {
    if (!isCorruption(error)) throw error;
    throw refusal(
      "CORRUPTION",
      config,
      `it is corrupt (${problemOf(error)}), and "kvraft doctor" names the file`,
      "Use the directory of another member, or restore a backup",
    );
  }
}

/** Returns what was done, in words, or undefined if the node is the only member of its cluster. */
async function force(forcing: Forcing, mark: RejoinMark | undefined): Promise<string | undefined> {
  const [{ disk }, { dataDir }] = [forcing.env, forcing.config];
  if (mark?.stage === "retired" || mark?.stage === "unusable") throw new KvraftError("CORRUPTION", mark.why);
  if (quarantineOf(disk, dataDir)?.what === "state")
    throw new KvraftError("CORRUPTION", "its state differs from that of the other members");
  const identity = readIdentity(disk, dataDir);
  if (identity?.state === "formed" || identity?.state === "joined") return forceMember(forcing, identity);
  if (identity?.origin !== undefined) return forceRestored(forcing, identity.origin);
  return unchanged("the data directory has no cluster");
}

async function forceMember(forcing: Forcing, identity: DirectoryIdentity): Promise<string | undefined> {
  const [{ disk }, { dataDir }] = [forcing.env, forcing.config];
  const built = await buildSuccessor(forcing, identity).catch((error: unknown) => {
    settleSwap(disk, dataDir);
    throw error;
  });
  if (built === undefined) return undefined;
  const oldDirectory = swapNodes(disk, dataDir, built.clusterId);
  return (
    `Forced the new cluster ${built.clusterId}, with this server as its only member and ${built.keys} keys at revision ` +
    `${built.revision}. ${afterwards}. The old files are in "${oldDirectory}"; delete them when the cluster is healthy`
  );
}

/** Builds the node of the new cluster from the old node. Returns undefined if the old node can already serve alone. */
async function buildSuccessor(
  forcing: Forcing,
  { nodeId, clusterId }: DirectoryIdentity,
): Promise<ForcedNode | undefined> {
  const { env, config, level, log } = forcing;
  const report = (line: string): void => log("warn", line);
  using node = StoppedNode.openLocked({
    env,
    directory: config.dataDir,
    action,
    level,
    withUncommitted: true,
    report,
  });
  const { list, reserved } = node.readMembers();
  if (list.length === 0)
    throw refusal("IDENTITY", config, "its server has joined, but has got no data yet", "Use another member");
  const own = list.find((member) => member.nodeId === nodeId);
  const others = list.filter((member) => member !== own);
  if (others.length + reserved.length + node.warnings.length === 0) return undefined;
  const part = immovablePartOf(env.disk, config.dataDir);
  if (part !== undefined)
    throw refusal(
      "CONFIG",
      config,
      `"${part}" is a mount or a link, so its files cannot be set aside`,
      'Copy the directory to one disk with "cp -aL", and force the copy',
    );
  // Check that the old cluster has no leader, unless this is a copy at another address. Such a copy takes no clients from
  // the cluster, and people start one to read a backup.
  if (own === undefined || sharesPeerUrl(own, ownProfile(config, level)))
    await checkNoLeader(
      forcing,
      clusterId,
      others.flatMap((member) => parseAddress(peerAddressIn(member)) ?? []),
    );
  for (const warning of node.warnings) report(warning);
  return await buildForcedNode(forcing, node);
}

/**
 * Forces a new cluster of one from a restored data directory that waits for its other founding members. Its store stays as
 * it is.
 */
async function forceRestored(forcing: Forcing, origin: Origin): Promise<string> {
  const { env, config } = forcing;
  const { founders } = origin;
  if ((founders ?? config).servers.length === 1) return unchanged("the restore has only this member");
  if (founders !== undefined)
    await checkNoLeader(forcing, founders.clusterId, founders.servers.map(peerAddressOf));
  // An interrupted formation may have written its first entries.
  deleteNodeFiles(env.disk, `${config.dataDir}/log`);
  writeIdentity(env.disk, config.dataDir, unstartedIdentity("prepared", 0, soleOrigin(env, config, origin)));
  return `Forced a new cluster, with this server as its only member and the restored keys. ${afterwards}`;
}

async function checkNoLeader(forcing: Forcing, clusterId: string, others: readonly Address[]): Promise<void> {
  const { config, log, readFile } = forcing;
  const { env } = new ServerSecurity(forcing.env, config, () => {}, readFile);
  if ((await runningMembers(env, clusterId, others)).length === 0) return;
  // This server may have led a moment ago. The others need time to miss a leader, and to elect one.
  log("info", "forcing a new cluster: other members answer; waiting to see whether they have a leader");
  await sleep(env.clock, 2 * config.timings.electionMaxMs);
  const running = await runningMembers(env, clusterId, others);
  const led = running.find(({ leader }) => leader !== "");
  if (led !== undefined)
    throw refusal(
      "IDENTITY",
      config,
      `its cluster still works: the member at ${formatAddress(led.address)} reports the leader ${led.leader}`,
      "Start without --force-new-cluster. To give that cluster up, stop all its members first",
    );
  if (running.length > 0)
    log(
      "warn",
      `Old members still run, without a leader, at ${formatAddresses(running.map(({ address }) => address))}; stop them`,
    );
}

function keptId({ backup }: ServerConfig): string {
  const why = "this is the only member of its cluster";
  return backup === undefined
    ? unchanged(why)
    : `--force-new-cluster changes only the incarnation of the backups, because ${why}; remove it`;
}

function unchanged(why: string): string {
  return `--force-new-cluster changes nothing, because ${why}; remove it`;
}

function refusal(code: ErrorCode, { dataDir }: ServerConfig, why: string, wayOut: string): KvraftError {
  return new KvraftError(code, `Cannot ${action} "${dataDir}": ${why}; nothing was changed. ${wayOut}`);
}
