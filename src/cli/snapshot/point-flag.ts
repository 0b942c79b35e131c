import { latestPoint, type RestorePoint } from "../../backup/chain/point.ts";
import type { Call, Flag, Syntax } from "../context.ts";
import { momentFlag } from "../moment-flag.ts";

export const pointFlag = {
  name: "to",
  value: "POINT",
  summary: "latest, a revision, a time with its zone, or how long ago, such as 10m",
} as const satisfies Flag;

/** Returns the point that `--to` names, or undefined without the flag. Throws a UsageError. */
export function pointOf(call: Call<"to">, command: Syntax): RestorePoint | undefined {
  if (call.flags.get("to")?.toString().trim() === "latest") return latestPoint;
  const moment = momentFlag(call, "to", command, "latest");
  if (moment === undefined || !("ageMs" in moment)) return moment && { ...latestPoint, ...moment };
  return { ...latestPoint, timeMs: Math.max(0, Math.floor(Date.now() - moment.ageMs)) };
}
