import {
  closeSync,
  constants,
  fchmodSync,
  fstatSync,
  mkdirSync,
  openSync,
  readSync,
  renameSync,
  unlinkSync,
  writeSync,
} from "node:fs";
import { dirname, isAbsolute } from "node:path";
import { endOfFile } from "../../env/disk/end-of-file.ts";
import { messageOf } from "../../lib/error.ts";
import type { Context } from "../context.ts";

/** The maximum number of lines in the command history. The file is trimmed to this length when the prompt starts. */
export const historyLinesMax = 1_000;

/** Lines longer than this many UTF-16 units are not saved in the history. They are mostly pasted data, rarely reused. */
const lineLengthMax = 4_096;

/** The first line of a history file. A file without it is assumed to belong to another program, and is never changed. */
export const historyMark = "#kvraft-history";

const { O_APPEND, O_CREAT, O_EXCL, O_NOFOLLOW, O_NONBLOCK, O_RDWR, O_WRONLY } = constants;

/**
 * The command history of the interactive prompt, stored in a UTF-8 file: the line "#kvraft-history", followed by one line
 * per entered command, oldest first, each at most `lineLengthMax` long.
 *
 * A new file is readable only by its owner; an existing file keeps its permissions. Symbolic links, pipes and files of
 * other programs are refused. After the first file error, a warning is printed and the file is no longer used.
 */
export class PromptHistory {
  readonly #path: string | undefined;
  readonly #warn: (text: string) => void;
  #last: string | undefined;
  /** Whether the history file lacks its final line feed. If so, `add` writes one before appending. */
  #isUnfinished = false;
  #isBroken = false;

  /** When `path` is undefined, no history is kept. */
  constructor(path: string | undefined, warn: (text: string) => void) {
    this.#path = path;
    this.#warn = warn;
  }

  /** Returns the lines that the file holds, newest first, because readline expects this order. */
  load(): string[] {
    const text = this.#attempt((path) => readHistory(path)) ?? "";
    const lines = text.split("\n").slice(1).filter(isKept);
    this.#isUnfinished = text !== "" && !text.endsWith("\n");
    if (lines.length > historyLinesMax) {
      lines.splice(0, lines.length - historyLinesMax);
      this.#attempt((path) => replace(path, lines));
      this.#isUnfinished = false;
    }
    this.#last = lines.at(-1);
    return lines.reverse();
  }

  /** Appends a line to the history file. Several kvraft processes can share the file, because each append is atomic. */
  add(line: string): void {
    if (line === this.#last || !isKept(line)) return;
    this.#last = line;
    this.#attempt((path) => append(path, `${this.#isUnfinished ? "\n" : ""}${line}\n`));
    this.#isUnfinished = false;
  }

  #attempt<T>(run: (path: string) => T): T | undefined {
    if (this.#isBroken || this.#path === undefined) return undefined;
    try {
      if (this.#path.startsWith("~"))
        throw new Error("the shell has not expanded ~; write the full path into KVRAFT_HISTFILE");
      return run(this.#path);
    } catch (error) {
      this.#isBroken = true;
      this.#warn(`Cannot keep the history in ${JSON.stringify(this.#path)}: ${messageOf(error)}`);
      return undefined;
    }
  }
}

/** Whether to save `line` in the history. As in shells, a line that begins with a space is not saved: it may be secret. */
export function isKept(line: string): boolean {
  // Skip lines with U+FFFD: it replaces invalid UTF-8, so the saved line would differ from what the user entered.
  const isText = !line.includes("\n") && !line.includes("\ufffd");
  return line.trim() !== "" && !line.startsWith(" ") && line.length <= lineLengthMax && isText;
}

/**
 * Returns the path of the history file. It is the first of these that applies:
 *
 * 1. $KVRAFT_HISTFILE
 * 2. kvraft/history below $XDG_STATE_HOME, if that is an absolute path
 * 3. kvraft/history below ~/.local/state
 *
 * Returns undefined when no history can or should be kept:
 *
 * - $KVRAFT_HISTFILE is empty or /dev/null.
 * - The path is not valid UTF-8, so the runtime cannot represent it.
 * - There is no home directory.
 */
export function historyPath(context: Pick<Context, "environment" | "homeDir">): string | undefined {
  const path = wantedPath(context);
  return path?.includes("\ufffd") || path === "/dev/null" ? undefined : path;
}

function wantedPath({ environment, homeDir }: Pick<Context, "environment" | "homeDir">): string | undefined {
  const chosen = environment.KVRAFT_HISTFILE;
  if (chosen !== undefined) return chosen === "" ? undefined : chosen;
  const stateHome = environment.XDG_STATE_HOME;
  if (stateHome && isAbsolute(stateHome)) return `${stateHome}/kvraft/history`;
  return homeDir === "" ? undefined : `${homeDir}/.local/state/kvraft/history`;
}

/** Returns the history, or the end of a huge one, or an empty text when the file does not exist. */
function readHistory(path: string): string {
  let file: number;
  try {
    file = openOwn(path, O_RDWR);
  } catch (error) {
    if (isCode(error, "ENOENT")) return "";
    throw error;
  }
  try {
    return endOfFile(file, historyLinesMax * lineLengthMax);
  } finally {
    closeSync(file);
  }
}

function append(path: string, text: string): void {
  const file = openOrMake(path);
  try {
    writeSync(file, text);
  } finally {
    closeSync(file);
  }
}

/** Opens the history file for appending. If it does not exist, creates it so that only its owner can read it. */
function openOrMake(path: string): number {
  try {
    return openOwn(path, O_RDWR | O_APPEND);
  } catch (error) {
    if (!isCode(error, "ENOENT")) throw error;
  }
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  let file: number;
  try {
    file = openSync(path, O_WRONLY | O_APPEND | O_CREAT | O_EXCL, 0o600);
  } catch (error) {
    // Another kvraft process has created the history file in the meantime. Open that file.
    if (isCode(error, "EEXIST")) return openOwn(path, O_RDWR | O_APPEND);
    throw error;
  }
  try {
    writeSync(file, `${historyMark}\n`);
    return file;
  } catch (error) {
    // Writing the first line failed, so delete the file. Without that line, kvraft would not recognize the file as its own.
    closeSync(file);
    unlinkSync(path);
    throw error;
  }
}

/** Opens an existing history file. Throws if the path is a symbolic link, a pipe, or a file that kvraft did not create. */
function openOwn(path: string, flags: number): number {
  let file: number;
  try {
    file = openSync(path, flags | O_NOFOLLOW | O_NONBLOCK);
  } catch (error) {
    if (isCode(error, "ELOOP"))
      throw new Error(
        "it is a symbolic link, which kvraft does not follow; name the file itself in KVRAFT_HISTFILE",
      );
    throw error;
  }
  try {
    if (!fstatSync(file).isFile())
      throw new Error("it is not a regular file; name another one in KVRAFT_HISTFILE");
    const head = Buffer.alloc(historyMark.length + 1);
    const length = readSync(file, head, 0, head.length, 0);
    if (head.toString("latin1", 0, length) !== `${historyMark}\n`)
      throw new Error(
        "kvraft did not make this file, and does not change it; name another one in KVRAFT_HISTFILE",
      );
    return file;
  } catch (error) {
    closeSync(file);
    throw error;
  }
}

/** Rewrites the history file with `lines`. A line that another kvraft process appends meanwhile may be lost. */
function replace(path: string, lines: readonly string[]): void {
  const old = openOwn(path, O_RDWR);
  const { mode } = fstatSync(old);
  closeSync(old);
  const temporary = `${path}.${process.pid}`;
  const file = openSync(temporary, O_WRONLY | O_CREAT | O_EXCL, 0o600);
  try {
    fchmodSync(file, mode & 0o777);
    writeSync(file, [historyMark, ...lines].map((line) => `${line}\n`).join(""));
    renameSync(temporary, path);
  } catch (error) {
    unlinkSync(temporary);
    throw error;
  } finally {
    closeSync(file);
  }
}

function isCode(error: unknown, code: string): boolean {
  return error instanceof Error && "code" in error && error.code === code;
}
