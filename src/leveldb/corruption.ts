import { advice } from "../lib/advice.ts";
import { damagedFile } from "../lib/damage.ts";
import { KvraftError } from "../lib/error.ts";

/**
 * Makes the CORRUPTION error for a damaged file. `action` is the operation that failed, with the path of the file.
 * `found` describes the damage.
 */
export function corruption(action: string, found: string, cause?: unknown): KvraftError {
  return new KvraftError("CORRUPTION", { action, problem: found, advice: advice.replaceNode }, { cause });
}

export function damagedRun(path: string, what: string, cause?: unknown): KvraftError {
  return damagedFile(`read run "${path}"`, what, cause);
}
