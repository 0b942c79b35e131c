import { defaultFinalizeAfterMs, type ServerConfig } from "./config.ts";
import { readDuration } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** Reads the section `upgrade`. The result has it even if it only repeats the default, because 0.9.0 refuses the section. */
export function readUpgrade(file: Mapping): Pick<ServerConfig, "upgrade"> {
  const from = file.mapping("upgrade");
  from.allowOnly(["finalizeAfter"]);
  const given = from.get("finalizeAfter");
  if (given?.scalar === "never") return { upgrade: { finalizeAfterMs: "never" } };
  const range = { min: 0, max: 365 * 24 * 3_600_000 };
  const finalizeAfterMs = readDuration(from, "finalizeAfter", range, defaultFinalizeAfterMs, "7d, or never");
  const isGiven = given !== undefined || file.isInFile("upgrade");
  return isGiven && finalizeAfterMs !== undefined ? { upgrade: { finalizeAfterMs } } : {};
}
