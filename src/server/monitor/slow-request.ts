import { printableKey } from "../../leveldb/printable-key.ts";
import { toHex } from "../../lib/bytes.ts";
import type { DriverMeter } from "../../replica/driver-meter.ts";
import type { ActivityCounter } from "../../service/activity/activity-counter.ts";
import { prefixOfRequest } from "../../service/activity/metered-request.ts";
import type { RequestGroup } from "../../service/request-meter.ts";
import type { SlowFacts } from "../../wire/reports/activity-report.ts";
import { slashByte } from "../../wire/reports/usage-page.ts";

/** One stage of handling a request, such as "log sync", and the time at which it ended, in monotonic ms. */
type Stage = readonly [name: string, endMs: number];

/**
 * Keeps slow requests that were answered at `nowMs` for `kvraft top`, and returns their log line. Both have only the prefix
 * of a key, because its last part may be secret.
 */
export function noteSlowRequests(
  group: Readonly<RequestGroup>,
  nowMs: number,
  driver: DriverMeter,
  activity: ActivityCounter,
  origin: Pick<SlowFacts, "member" | "timeMs">,
): string {
  const {
    series: { kind },
    arrivedMs,
    count,
  } = group;
  let passedMs = 0;
  const stages = stagesOf(group, nowMs, driver).map(([name, endMs]) => {
    // Stages can overlap: for example, a quorum may sync before the leader does. But the printed times must add up to the
    // total. So count each stage only from `passedMs`, the time that the earlier stages have already covered.
    const ms = Math.max(0, Math.round(Math.min(endMs, nowMs) - arrivedMs) - passedMs);
    passedMs += ms;
    return { name, ms };
  });
  const request = group.largest!;
  const [sender, bytes] = [activity.describe(request), request.movedBytes];
  // For the log, cut the key only at a slash. With other separators, `session:TOKEN:user` would reveal its secret middle.
  const prefix = prefixOfRequest(request, Uint8Array.of(slashByte));
  const otherPrefix = prefixOfRequest(request, activity.separators);
  activity.wasSlow({
    ...origin,
    ...sender,
    kind,
    prefix: toHex(prefix),
    ...(prefix.length === 0 && otherPrefix.length > 0 && { otherPrefix: toHex(otherPrefix) }),
    requests: count,
    bytes,
    durationMs: passedMs,
    stages,
  });
  const sum = stages.map(({ name, ms }) => `${name} ${ms}`).join(" + ");
  return [
    `slow ${kind} from ${sender.address} (${sender.protocol}): ${passedMs} ms = ${sum}`,
    `requests: ${count}`,
    `bytes: ${bytes}`,
    ...(sender.user === undefined ? [] : [`user: ${JSON.stringify(sender.user)}`]),
    ...(sender.certificate === undefined ? [] : [`certificate: ${JSON.stringify(sender.certificate)}`]),
    ...(prefix.length === 0 ? [] : [`prefix: ${printableKey(prefix)}`]),
  ].join("; ");
}

function stagesOf(
  { series, arrivedMs, largest }: Readonly<RequestGroup>,
  nowMs: number,
  driver: DriverMeter,
): Stage[] {
  if (!series.isWrite)
    return [
      ["quorum and queue", Math.min(largest!.readBeganMs ?? nowMs, driver.applyBeganMs)],
      ["read and reply", nowMs],
    ];
  const write = driver.writeAfter(arrivedMs);
  if (write === undefined)
    return [
      ["waiting for the leader or the log", driver.applyBeganMs],
      ["reply", nowMs],
    ];
  return [
    ["queue", write.beganMs],
    ["log sync", write.syncedMs],
    ["quorum", write.committedMs],
    ["apply and reply", nowMs],
  ];
}
