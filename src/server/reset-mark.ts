/**
 * The file `auth-reset` in a data folder. It asks the node to switch users off, through the log, after its next start.
 *
 *     mark := id (16 hexadecimal digits), " ", the time of writing in ms since 1970, "\n"
 *
 * Example: "0123456789abcdef 1798000000000\n".
 */
import type { Env } from "../env/env.ts";
import { replaceFile } from "../env/replace-file.ts";
import { fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { newId } from "../replica/folder/ids.ts";

export const resetMarkName = "auth-reset";
/** A mark counts for this many ms. A forgotten folder that is started weeks later must not open the cluster to everybody. */
const markLifeMs = 3_600_000;

export interface ResetMark {
  readonly id: string;
  readonly writtenMs: number;
}

/** Writes the mark. Throws NOT_FOUND if the folder belongs to no server, and LOCKED if its server runs. */
export function writeResetMark(env: Env, folder: string): void {
  const action = `Cannot mark "${folder}" for a reset`;
  if (!env.disk.exists(`${folder}/identity`))
    throw new KvraftError(
      "NOT_FOUND",
      `${action}: it is not the data folder of a server; name the dataDir of a member`,
    );
  const lock = env.disk.lock(`${folder}/LOCK`);
  if (lock === undefined)
    throw new KvraftError("LOCKED", `${action}: its server is running; stop that server first`);
  try {
    replaceFile(env.disk, folder, resetMarkName, toUtf8(`${newId(env)} ${env.clock.wallMs()}\n`));
  } finally {
    lock.release();
  }
}

/** Returns the mark of a folder, if it has one. A damaged mark is returned as one that is too old. */
export function readResetMark({ disk }: Env, folder: string): ResetMark | undefined {
  const path = `${folder}/${resetMarkName}`;
  const content = disk.exists(path) ? disk.read(path) : undefined;
  if (content === undefined) return undefined;
  const [, id = "", time] = /^([0-9a-f]{16}) (\d{1,16})\n$/.exec(fromUtf8(content)) ?? [];
  return { id, writtenMs: time === undefined ? Number.NEGATIVE_INFINITY : Number(time) };
}

export function isFresh({ writtenMs }: ResetMark, wallMs: number): boolean {
  return Math.abs(wallMs - writtenMs) <= markLifeMs;
}
