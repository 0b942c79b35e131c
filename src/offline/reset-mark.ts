/**
 * The file `auth-reset` in a data directory. If a node finds this file at startup, it proposes a command that disables
 * authentication. The file's content is:
 *
 *     mark := id (16 hexadecimal digits), " ", the time of writing in ms since 1970, "\n"
 *
 * Example: "0123456789abcdef 1798000000000\n".
 */

import { replaceFile } from "../env/disk/replace-file.ts";
import type { Env } from "../env/env.ts";
import { fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { newId } from "../replica/datadir/ids.ts";
import { names } from "./layout.ts";
import { openDirectory } from "./open.ts";

/**
 * The maximum age, in ms, of the file `auth-reset`, which makes a starting server disable authentication for the whole
 * cluster. An older file is ignored. Otherwise a forgotten file could take effect at a restart weeks later.
 */
const markLifeMs = 3_600_000;

export interface ResetMark {
  readonly id: string;
  readonly writtenMs: number;
}

/**
 * Writes the file `auth-reset`, which makes the server propose to disable authentication at its next start. Throws NOT_FOUND
 * if `directory` has no data directory, and LOCKED if its server is running.
 */
export function writeResetMark(env: Env, root: string): void {
  using opened = openDirectory(env.disk, root, "mark");
  // The server's user must read the mark, also if root has written it.
  replaceFile(
    env.disk,
    opened.state.directory,
    names.authReset,
    toUtf8(`${newId(env)} ${env.clock.wallMs()}\n`),
    "public",
  );
}

/**
 * Reads the file `auth-reset`, if it exists. For a corrupt file, returns a `writtenMs` of -Infinity, so that `isFresh`
 * treats the file as too old.
 */
export function readResetMark({ disk }: Env, directory: string): ResetMark | undefined {
  const path = `${directory}/${names.authReset}`;
  const content = disk.exists(path) ? disk.read(path) : undefined;
  if (content === undefined) return undefined;
  const [, id = "", time] = /^([0-9a-f]{16}) (\d{1,16})\n$/.exec(fromUtf8(content)) ?? [];
  return { id, writtenMs: time === undefined ? Number.NEGATIVE_INFINITY : Number(time) };
}

export function isFresh({ writtenMs }: ResetMark, wallMs: number): boolean {
  return Math.abs(wallMs - writtenMs) <= markLifeMs;
}
