import { KvraftError, replaceNodeAdvice } from "../lib/error.ts";

/**
 * Makes the CORRUPTION error for a damaged file. `action` is the operation that failed, with the path of the file.
 * `found` describes the damage.
 */
export function corruption(action: string, found: string, cause?: unknown): KvraftError {
  return new KvraftError("CORRUPTION", `Cannot ${action}: ${found}; ${replaceNodeAdvice}`, { cause });
}

export function damagedRun(path: string, what: string, cause?: unknown): KvraftError {
  return corruption(`read run "${path}"`, `the file is damaged (${what})`, cause);
}
