import { appendFile, closeSync, constants, openSync } from "node:fs";
import { KvraftError, messageOf } from "../lib/error.ts";

/** Appends text to a file outside of the event loop, without a sync. `done` gets the reason if that fails. */
export type Append = (text: string, done: (failure: string | undefined) => void) => void;

const { O_APPEND, O_CREAT, O_NONBLOCK, O_WRONLY } = constants;
const mode = 0o600;

/**
 * Creates the file if it is missing, readable only by its owner. Each append opens the file anew, so another program may
 * move it away at any time. Throws INVALID_ARGUMENT if the file cannot be written. `setting` is for that message.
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
