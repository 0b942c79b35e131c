import { advice } from "../lib/advice.ts";
import { corruptFile } from "../lib/corrupt-file.ts";
import { KvraftError } from "../lib/error.ts";

/**
 * Makes the CORRUPTION error for a corrupt file. `action` is the operation that failed, with the path of the file.
 * `found` describes the corruption.
 */
export function corruption(action: string, found: string, cause?: unknown): KvraftError {
  return new KvraftError("CORRUPTION", { action, problem: found, advice: advice.replaceNode }, { cause });
}

export function corruptRun(path: string, what: string, cause?: unknown): KvraftError {
  return corruptFile(`read run "${path}"`, what, cause);
}
