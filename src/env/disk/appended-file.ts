import { appendFile, closeSync, constants, openSync } from "node:fs";
import { KvraftError, messageOf } from "../../lib/error.ts";

/** Appends text to a file asynchronously, without fsync. Calls `done` with an error message, or undefined on success. */
export type Append = (text: string, done: (failure: string | undefined) => void) => void;

const { O_APPEND, O_CREAT, O_NONBLOCK, O_WRONLY } = constants;
const mode = 0o600;

/**
 * Returns a function that appends to the file `path`. Creates a missing file with mode 0600. Each append reopens the file,
 * so log rotation is safe.
 * Throws INVALID_ARGUMENT if the file is not writable. The message names `setting`, the setting that `path` comes from.
 */
export function appendTo(path: string, setting: string): Append {
  try {
    closeSync(openSync(path, O_APPEND | O_CREAT | O_NONBLOCK | O_WRONLY, mode));
  } catch (error) {
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot write to "${path}": ${messageOf(error)}; correct the setting ${setting}`,
    );
  }
  return (text, done) => appendFile(path, text, { mode }, (error) => done(error?.message));
}
