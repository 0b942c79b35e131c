import { latestPoint, type RestorePoint } from "../../backup/chain/choice.ts";
import { parseRollbackTarget } from "../../client/writes/rollback.ts";
import { abridged } from "../../lib/text.ts";
import { usageError } from "../args.ts";
import type { Call, Flag, Syntax } from "../context.ts";

export const pointFlag: Flag = {
  name: "to",
  value: "MOMENT",
  summary: "latest, a revision, a time with its zone, or how long ago, such as 10m",
};

/** The clock of this machine may be behind that of the cluster. */
const aheadMsMax = 60_000;
const example = "2026-11-25T08:00:00Z or 2026-11-25T09:00:00+01:00";

/** Returns the point that `--to` names, or undefined without the flag. Throws a UsageError. */
export function pointOf({ flags }: Call, command: Syntax): RestorePoint | undefined {
  const text = (flags.get("to") as string | undefined)?.trim();
  if (text === undefined) return undefined;
  if (text === "latest") return latestPoint;
  const target = parseRollbackTarget(text);
  if (target !== undefined && "revision" in target) return { ...latestPoint, ...target };
  const nowMs = Date.now();
  const timeMs = target === undefined ? instantOf(text) : Math.max(0, Math.floor(nowMs - target.ageMs));
  const refusal = (why: string) => usageError(`--to is ${JSON.stringify(abridged(text))}, ${why}`, command);
  if (timeMs === undefined) {
    const lacksZone = (instantOf(`${text}Z`) ?? instantOf(`${text}T00:00Z`)) !== undefined;
    throw refusal(
      lacksZone
        ? `which has no time zone; write it as ${example}`
        : `must be latest, a revision from 1, a duration such as 10m, or a time such as ${example}`,
    );
  }
  if (timeMs > nowMs + aheadMsMax)
    throw refusal("which is in the future; check its zone, or use --to latest");
  return { ...latestPoint, timeMs };
}

/** Reads ISO 8601, also with the zone as Go, git and systemd print it: ` +0100 CET`, ` +0100` or ` UTC`. */
function instantOf(text: string): number | undefined {
  try {
    const plain = text.replace(/ ([+-][\d:]+)( [A-Z]+)?$/, "$1").replace(/ ?(UTC|GMT)$/, "Z");
    return Temporal.Instant.from(plain).epochMilliseconds;
  } catch {
    return undefined;
  }
}
