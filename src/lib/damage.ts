import { KvraftError } from "./error.ts";

/** A file whose bytes are lost: the device cannot read them (EIO), or a table that is in use has gone. */
export class UnreadableFile extends KvraftError {
  constructor(message: string, options?: ErrorOptions) {
    super("IO_ERROR", message, options);
  }
}

/** Whether only a sound copy can mend the cause. A failed write, a full disk or a missing permission is no damage. */
export function isDamage(error: unknown): error is KvraftError {
  return error instanceof UnreadableFile || (error instanceof KvraftError && error.code === "CORRUPTION");
}
