/**
 * Moves a flat directory into etcd's layout. At each step, a copy of `member` has all data or is refused, and so is a
 * start of 0.7.0.
 */

import type { Logger, ServerConfig } from "../config/config.ts";
import type { Disk } from "../env/disk/disk.ts";
import { isFile } from "../env/disk/path-kind.ts";
import { renameDurably } from "../env/disk/rename-durably.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import type { Env } from "../env/env.ts";
import { assert } from "../lib/assert.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { isCorruption } from "../lib/corrupt-file.ts";
import { KvraftError } from "../lib/error.ts";
import { checkDataDirectory } from "../replica/datadir/data-directory.ts";
import { readIdentity } from "../replica/datadir/identity.ts";
import { clearScratch } from "../replica/datadir/scratch.ts";
import type { Member } from "../replica/members/members.ts";
import { profileOf, sharesPeerUrl, titleOf } from "../replica/members/profile.ts";
import { layoutBelow, memberLayoutOf, names, namesWithRole, roleOf, writeWalNote } from "./layout.ts";
import { immovablePartOf, moveNodeFiles, removeDurably } from "./node-files.ts";
import { finishInterrupted, lockDataDirectory } from "./open.ts";
import { StoppedNode } from "./stopped-node.ts";

const noteText =
  "This file holds no data: kvraft keeps the data of this member beside it. etcd needs a directory of this name, so the\n" +
  "file keeps it from starting here.\n";

/**
 * Moves the directory, or finishes its move, unless it must stay flat. Returns the data directory. `rehearse` throws if the
 * server could not start afterwards.
 */
export function moveFlatDirectory(env: Env, config: ServerConfig, log: Logger, rehearse: () => void): string {
  const [{ disk }, { dataDir }] = [env, config];
  const { member, db, moveMark } = memberLayoutOf(dataDir);
  using _lock = lockDataDirectory(disk, dataDir);
  if (!disk.exists(moveMark)) {
    finishInterrupted(disk, dataDir);
    if (!disk.exists(member)) {
      checkNotWiped(env, config);
      replaceFile(disk, dataDir, names.member, toUtf8(noteText));
    }
    const reason = reasonNotToMove(disk, config);
    if (reason !== undefined) {
      log(
        "warn",
        `The data stays beside "${member}", because ${reason}. So a copy of "member" holds no data, and moving ` +
          `it aside resets nothing: copy or move all of "${dataDir}"`,
      );
      return dataDir;
    }
    rehearse();
  }
  move(disk, dataDir);
  log("info", `moved the data of this member to "${db}"`);
  return db;
}

function reasonNotToMove(disk: Disk, config: ServerConfig): string | undefined {
  const { dataDir } = config;
  const part = immovablePartOf(disk, dataDir);
  if (part !== undefined) return `"${part}" is a mount or a link`;
  try {
    checkDataDirectory(disk, config);
    return undefined;
  } catch (error) {
    // Do not move a directory with an error. The start that follows reports the error, or repairs it.
    if (error instanceof KvraftError) return "no server can start on it as it is";
    throw error;
  }
}

function move(disk: Disk, dataDir: string): void {
  const { member, snap, db, newDb, newMember, moveMark } = memberLayoutOf(dataDir);
  // A killed process may have left its last rename unsynced.
  for (const directory of [dataDir, snap]) if (disk.exists(directory)) disk.syncFolder(directory);
  if (isFile(disk, member)) renameDurably(disk, member, moveMark);
  if (!disk.exists(member)) {
    // Put a file into `member` before it gets its name, or a copy of the empty directory would start as an empty database.
    writeWalNote(disk, layoutBelow(newMember).wal);
    renameDurably(disk, newMember, member);
  }
  const oldNodes = disk.listFolders(dataDir).filter((name) => roleOf(name) === "old node");
  if (!disk.exists(db)) {
    assert(disk.exists(moveMark), "no file moves before the mark is there");
    for (const name of oldNodes) moveNodeFiles(disk, `${dataDir}/${name}`, `${newDb}/${name}`, () => true);
    moveNodeFiles(disk, dataDir, newDb, (name) => roleOf(name) === "node" || roleOf(name) === "mark");
    renameDurably(disk, newDb, db);
  }
  // etcdutl restores only into an empty directory, so nothing may remain when a person removes `member`.
  clearScratch(disk, dataDir);
  removeDurably(disk, dataDir, [...namesWithRole("part"), ...oldNodes, names.lock]);
  assert(!disk.exists(`${dataDir}/${names.identity}`), "the node has left before the mark goes");
  disk.remove(moveMark);
  disk.syncFolder(dataDir);
}

/**
 * Throws if an operator has removed `member` to wipe the server, but a flat directory's data remains. A directory of `kvraft
 * server` has no `member` either, so only a list of servers that differs from the stored members shows that a wipe was
 * meant.
 */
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
  throw new KvraftError("FORMAT", {
    action: `use "${config.dataDir}"`,
    problem: `"member" is missing, but beside it lies the data of a cluster without the listed server ${titleOf(stranger)}`,
    advice:
      "To begin without data, move the whole directory aside. To go on with its data, list only its members in " +
      `--initial-cluster: ${members.map(titleOf).join(", ")}`,
  });
}

function membersIn(env: Env, directory: string): readonly Member[] {
  try {
    const state = readIdentity(env.disk, directory)?.state;
    if (state !== "formed" && state !== "joined") return [];
    using node = StoppedNode.openLocked({
      env,
      directory,
      action: "use",
      withUncommitted: true,
      report: () => {},
    });
    const { list, reserved } = node.readMembers();
    return [...list, ...reserved];
  } catch (error) {
    // The start reports corruption, or repairs it.
    if (isCorruption(error)) return [];
    throw error;
  }
}
