import type { SweepCommand } from "../../wire/commands/sweep.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

/** Checks each row again, because a put between the leader's search and this entry may need it. */
export function executeSweep({ expiries, revision }: State, { rows }: SweepCommand): Result {
  for (const row of rows) if (expiries.isOutdated(row)) expiries.remove(row, revision);
  return plainResult("OK", revision);
}
