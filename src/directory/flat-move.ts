/**
 * Moves a flat directory into etcd's layout. At each step, a copy of `member` has all data or is refused, and so is a
 * start of 0.7.0.
 */

import type { LogLevel, ServerConfig } from "../config/config.ts";
import type { Disk } from "../env/disk/disk.ts";
import { namesIn } from "../env/disk/names-in.ts";
import { isFile } from "../env/disk/path-kind.ts";
import { renameDurably } from "../env/disk/rename-durably.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import type { Env } from "../env/env.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { isDamage } from "../lib/damage.ts";
import { readIdentity } from "../replica/folder/identity.ts";
import type { Member } from "../replica/members/members.ts";
import { profileOf, sharesPeerUrl, titleOf } from "../replica/members/profile.ts";
import { oldNodePrefix, settleSwap, spentName } from "./forced-swap.ts";
import { directoryRefusal } from "./inspect.ts";
import { memberLayoutOf, writeWalNote } from "./layout.ts";
import { immovablePartOf, isOfNode, moveNodeFiles, takeFolderLock } from "./node-files.ts";
import { resetMarkName } from "./reset-mark.ts";
import { learnerFolder, voterFolder } from "./set-aside.ts";
import { StoppedNode } from "./stopped-node.ts";

/** The first feature level whose builds know the layout. */
const layoutLevel = 7;
const noteText =
  "This file holds no data: kvraft keeps the data of this member beside it. etcd needs a folder of this name, so the\n" +
  "file keeps it from starting here.\n";

/** Moves the directory, or finishes its move, unless it must stay flat. Returns the data folder. */
export function moveFlatDirectory(
  env: Env,
  config: ServerConfig,
  log: (level: LogLevel, line: string) => void,
): string {
  const [{ disk }, { dataDir }] = [env, config];
  const { member, db, moveMark } = memberLayoutOf(dataDir);
  using held = new DisposableStack();
  held.adopt(takeFolderLock(disk, dataDir), (lock) => lock.release());
  if (!disk.exists(moveMark)) {
    settleSwap(disk, dataDir);
    if (!disk.exists(member)) {
      checkNotWiped(env, config);
      replaceFile(disk, dataDir, "member", toUtf8(noteText));
    }
    const obstacle = obstacleToMove(disk, config);
    if (obstacle !== undefined) {
      log(
        "warn",
        `The data stays beside "${member}", because ${obstacle}. So a copy of "member" holds no data, and removing ` +
          `it wipes nothing: copy or remove all of "${dataDir}"`,
      );
      return dataDir;
    }
  }
  move(disk, dataDir);
  log("info", `moved the data of this member to "${db}"; kvraft 0.7.0 cannot use this directory any more`);
  return db;
}

function obstacleToMove(disk: Disk, { dataDir, levelMax = layoutLevel }: ServerConfig): string | undefined {
  if (levelMax < layoutLevel) return `levelMax is below ${layoutLevel}`;
  const part = immovablePartOf(disk, dataDir);
  return part && `"${part}" is a mount or a link`;
}

function move(disk: Disk, dataDir: string): void {
  const { member, snap, db, newDb, moveMark } = memberLayoutOf(dataDir);
  // A killed process may have left its last rename unsynced.
  for (const folder of [dataDir, snap]) if (disk.exists(folder)) disk.syncFolder(folder);
  if (isFile(disk, member)) renameDurably(disk, member, moveMark);
  if (!disk.exists(member)) {
    // A copy of an empty `member` would start as an empty database.
    writeWalNote(disk, `${member}.empty/wal`);
    renameDurably(disk, `${member}.empty`, member);
  }
  const oldNodes = namesIn(dataDir).filter(
    (name) => name === voterFolder || name === learnerFolder || name.startsWith(oldNodePrefix),
  );
  if (!disk.exists(db)) {
    for (const name of oldNodes) moveNodeFiles(disk, `${dataDir}/${name}`, `${newDb}/${name}`, () => true);
    const marks = ["rejoin", resetMarkName, spentName];
    moveNodeFiles(disk, dataDir, newDb, (name) => isOfNode(name) || marks.includes(name));
    renameDurably(disk, newDb, db);
  }
  // etcdutl restores only into an empty directory, so nothing may remain when a person removes `member`.
  for (const name of ["log", "store", ...oldNodes]) disk.removeFolder?.(`${dataDir}/${name}`);
  disk.remove(`${dataDir}/LOCK`);
  disk.remove(moveMark);
  disk.syncFolder(dataDir);
}

/** Folders of `kvraft server` have no note either. So only a list of other servers shows that a wipe was meant. */
function checkNotWiped(env: Env, config: ServerConfig): void {
  const members = membersIn(env, config.dataDir);
  const stranger = config.servers
    .filter((_, place) => place !== config.me)
    .map((server) => profileOf(server, 1))
    .find((server) =>
      members.every(
        (member) =>
          !sharesPeerUrl(member, server) && (member.name === undefined || member.name !== server.name),
      ),
    );
  if (stranger === undefined || members.length === 0) return;
  throw directoryRefusal(
    config,
    `"member" is missing, but beside it lies the data of a cluster without the listed server ${titleOf(stranger)}`,
    "To wipe this member, empty the whole directory. To go on with its data, list only its members in " +
      `--initial-cluster: ${members.map(titleOf).join(", ")}`,
  );
}

function membersIn(env: Env, folder: string): readonly Member[] {
  try {
    const state = readIdentity(env.disk, folder)?.state;
    if (state !== "formed" && state !== "joined") return [];
    using node = StoppedNode.openLocked({
      env,
      folder,
      action: "use",
      withUncommitted: true,
      report: () => {},
    });
    const { list, reserved } = node.readMembers();
    return [...list, ...reserved];
  } catch (error) {
    // The start reports damage, or repairs it.
    if (isDamage(error)) return [];
    throw error;
  }
}
