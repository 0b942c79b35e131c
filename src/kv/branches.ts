/**
 * What a session remembers of a transaction after it has dropped the payload: which branch ran. If the first operation of
 * that branch is a transaction, its branch is remembered too, and so on, because clients wrap a transaction in a guard.
 *
 * The branches are the bits of one number, after a leading 1: 0b110 is `ifTrue` outside and `ifFalse` inside. 0 means that
 * none are known.
 */

import type { FeatureLevel } from "../wire/feature-level.ts";
import { branchesLevel } from "../wire/feature-level.ts";
import type { LogCommand } from "../wire/log-command.ts";
import { statusNumber } from "../wire/result-status.ts";
import type { Result } from "./result.ts";

export const noBranches = 0;

export function branchesOf(command: LogCommand, { status, payload }: Result, level: FeatureLevel): number {
  if (command.type !== "transaction" || status !== "OK" || level < branchesLevel) return noBranches;
  let branches = 1;
  for (let [{ transaction }, at] = [command, 0]; ; at += 2) {
    branches = 2 * branches + payload[at]!;
    const [first] = payload[at] === 1 ? transaction.ifTrue : transaction.ifFalse;
    if (first?.type !== "transaction" || payload[at + 1] !== statusNumber("OK")) return branches;
    transaction = first.transaction;
  }
}

/**
 * The answer to a retry whose payload is gone. Its own payload is as much of the original's beginning as `branches` tells.
 */
export function goneResult(revision: number, branches: number): Result {
  const bytes = [...branches.toString(2).slice(1)].flatMap((bit) => [statusNumber("OK"), Number(bit)]);
  return { status: "ErrResultGone", revision, payload: Uint8Array.from(bytes.slice(1)) };
}
