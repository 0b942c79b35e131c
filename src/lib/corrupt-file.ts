import { advice } from "./advice.ts";
import { type Explanation, KvraftError, LostDirectory } from "./error.ts";

/** A file whose bytes are lost: the device cannot read them (EIO), or a table that is in use has gone. */
export class UnreadableFile extends KvraftError {
  constructor(message: string | Explanation, options?: ErrorOptions) {
    super("IO_ERROR", message, options);
  }
}

/** Whether the error is corruption, which only an intact copy can repair. A full disk or a failed write is not. */
export function isCorruption(error: unknown): error is KvraftError {
  return error instanceof UnreadableFile || (error instanceof KvraftError && error.code === "CORRUPTION");
}

/** `action` is the operation that failed, with the path of the file. */
export function corruptFile(action: string, damage: string, cause?: unknown): KvraftError {
  const explanation = { action, problem: "the file is corrupt", damage, advice: advice.replaceNode };
  return new KvraftError("CORRUPTION", explanation, { cause });
}

/** Whether a data directory is corrupt, outdated or incomplete, so that only a new member can take its place. */
export function isLoss(error: unknown): error is KvraftError {
  return error instanceof LostDirectory || isCorruption(error);
}
