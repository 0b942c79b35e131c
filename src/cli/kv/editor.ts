/** Runs the user's editor on a private file. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { readGivenFile } from "../../env/disk/read-given-file.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { withCallersEnvironment } from "../inheritance.ts";
import { inputBytesMax } from "../input.ts";

/** A file in a directory that only this user can open, so that the editor's swap files are private, too. */
export class EditedFile {
  readonly path: string;

  constructor(name: string, content: Bytes) {
    try {
      this.path = join(mkdtempSync(join(tmpdir(), "kvraft-edit-")), name);
      writeFileSync(this.path, content, { mode: 0o600 });
    } catch (error) {
      throw new KvraftError(
        "IO_ERROR",
        `Cannot make a file to edit: ${messageOf(error)}; set TMPDIR to another directory`,
      );
    }
  }

  /** Returns undefined if the editor has removed the file. */
  read(): Bytes | undefined {
    return readGivenFile(this.path, inputBytesMax);
  }

  /** `editor` is a line of the shell, as for git. Returns its exit status. */
  async edit(editor: string, isTerminal: boolean): Promise<number> {
    // The trap keeps the shell alive at a Ctrl-C that the editor survives.
    const command = ["/bin/sh", "-c", `trap : INT QUIT; ${editor} "$@"`, "sh", this.path];
    const takeBack = isTerminal ? lendTerminal() : undefined;
    try {
      const stdin = isTerminal ? "inherit" : "ignore";
      return await Bun.spawn({ ...withCallersEnvironment(command, {}), stdio: [stdin, "inherit", "inherit"] })
        .exited;
    } finally {
      takeBack?.();
    }
  }

  remove(): void {
    rmSync(dirname(this.path), { recursive: true, force: true });
  }
}

/** Gives the terminal to the editor: pauses the REPL's input, and ignores Ctrl-C. Returns a function that undoes this. */
function lendTerminal(): () => void {
  const { stdin } = process;
  const isPrompt = stdin.isRaw;
  if (isPrompt) stdin.pause().setRawMode(false);
  const ignore = (): void => {};
  const handlers = (["SIGINT", "SIGQUIT"] as const).map((signal) => ({
    signal,
    own: process.listeners(signal),
  }));
  for (const { signal, own } of handlers) {
    process.on(signal, ignore);
    for (const handler of own) process.off(signal, handler);
  }
  return () => {
    for (const { signal, own } of handlers) {
      for (const handler of own) process.on(signal, handler);
      process.off(signal, ignore);
    }
    if (isPrompt) stdin.setRawMode(true).resume();
  };
}
