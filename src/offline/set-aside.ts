/**
 * Moves the files of a lost member into a directory inside its data directory, which itself may be a mount point. The file
 * `rejoin` says how far this has got, so that a start after a crash goes on:
 *
 *     {"stage": "…", "why": "…", "oldId": "…", "clusterId": "…", "folder": "…", "isSpare": true}
 *     crc32 CHECKSUM-OF-THE-FIRST-LINE
 *
 * - `retired`: the store is corrupt. The node still votes.
 * - `unusable`: the log is corrupt. No node runs on the directory.
 * - `clearing`: the approval is there, and an earlier content of `folder` is being deleted.
 * - `moving`: the files are being moved into `folder`.
 * - `empty`: the data directory is empty, and its new node has not joined yet.
 */
import type { Disk } from "../env/disk/disk.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import { assert } from "../lib/assert.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { names } from "./layout.ts";
import { deleteNodeFiles, moveNodeFiles } from "./node-files.ts";

export interface RejoinMark {
  readonly stage: "retired" | "unusable" | "clearing" | "moving" | "empty";
  readonly why: string;
  /** The ids of the lost member and of its cluster. All zeros while they are unknown. */
  readonly oldId: string;
  readonly clusterId: string;
  /** From `clearing` on. A learner's files have a directory of their own, so that they never replace those of a voter. */
  readonly folder?: typeof names.setAside | typeof names.setAsideLearner;
  /** Whether all other voters have the data in the set-aside files, so that these may be deleted to free space. */
  readonly isSpare?: boolean;
}

const spareName = "spare";

/** A corrupt mark counts as none. The directory is then judged by its other files, and a half-moved one is corrupt. */
export function readMark(disk: Disk, dataDir: string): RejoinMark | undefined {
  const bytes = disk.read(`${dataDir}/${names.rejoin}`);
  const [text = "", checksum] = fromUtf8(bytes ?? emptyBytes).split("\n");
  return checksum === checksumOf(text) ? (JSON.parse(text) as RejoinMark) : undefined;
}

export function writeMark(disk: Disk, dataDir: string, mark: RejoinMark): void {
  const text = JSON.stringify(mark);
  replaceFile(disk, dataDir, names.rejoin, toUtf8(`${text}\n${checksumOf(text)}\n`));
}

function checksumOf(text: string): string {
  return `crc32 ${crc32(toUtf8(text), 0)}`;
}

export function removeMark(disk: Disk, dataDir: string): void {
  disk.remove(`${dataDir}/${names.rejoin}`);
}

/** Does what a mark at `clearing` or `moving` has left to do. Returns the mark after that. */
export function finishSettingAside(disk: Disk, dataDir: string): RejoinMark | undefined {
  const mark = readMark(disk, dataDir);
  // A killed process may have left the marker unsynced. If a power cut reverted it, the moved files would be deleted.
  if (mark !== undefined) disk.syncFolder(dataDir);
  if (mark?.stage !== "clearing" && mark?.stage !== "moving") return mark;
  assert(mark.folder !== undefined, "a mark names its directory from the approval on");
  const target = `${dataDir}/${mark.folder}`;
  if (mark.stage === "clearing") {
    deleteNodeFiles(disk, target);
    writeMark(disk, dataDir, { ...mark, stage: "moving" });
  }
  moveNodeFiles(disk, dataDir, target);
  if (mark.isSpare === true) replaceFile(disk, target, spareName, emptyBytes);
  const done: RejoinMark = { ...mark, stage: "empty" };
  writeMark(disk, dataDir, done);
  return done;
}

/** Returns the directory that has the files of an earlier node, if there is one. */
export function setAsideDirectoryOf(disk: Disk, dataDir: string): string | undefined {
  return [names.setAside, names.setAsideLearner]
    .map((name) => `${dataDir}/${name}`)
    .find((path) => disk.exists(`${path}/${names.identity}`));
}

/** Deletes the directories whose content all other voters held when they were set aside. Returns their paths. */
export function deleteSpareDirectories(disk: Disk, dataDir: string): string[] {
  const paths = [names.setAsideLearner, names.setAside]
    .map((name) => `${dataDir}/${name}`)
    .filter((path) => disk.exists(`${path}/${spareName}`));
  for (const path of paths) deleteNodeFiles(disk, path);
  return paths;
}
