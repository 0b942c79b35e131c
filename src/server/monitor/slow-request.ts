import type { DriverMeter } from "../../replica/driver-meter.ts";
import type { RequestGroup } from "../../service/request-meter.ts";

/** One stage of handling a request, such as "log sync", and the time at which it ended, in monotonic ms. */
type Stage = readonly [name: string, endMs: number];

/**
 * Returns the log line for slow requests that were answered at `nowMs`. It omits their keys, which may be secret.
 *
 *     slow put from 10.0.0.7:4711 (native): 812 ms = queue 2 + log sync 803 + quorum 6 + apply and reply 1; requests: 3
 */
export function slowRequestLine(group: Readonly<RequestGroup>, nowMs: number, driver: DriverMeter): string {
  const { series, arrivedMs, count, remote } = group;
  let passedMs = 0;
  const stages = stagesOf(group, nowMs, driver).map(([name, endMs]) => {
    // Stages can overlap: for example, a quorum may sync before the leader does. But the printed times must add up to the
    // total. So count each stage only from `passedMs`, the time that the earlier stages have already covered.
    const ms = Math.max(0, Math.round(Math.min(endMs, nowMs) - arrivedMs) - passedMs);
    passedMs += ms;
    return `${name} ${ms}`;
  });
  const request = `${series.kind} from ${remote} (${series.protocol})`;
  return `slow ${request}: ${passedMs} ms = ${stages.join(" + ")}; requests: ${count}`;
}

function stagesOf(
  { series, arrivedMs }: Readonly<RequestGroup>,
  nowMs: number,
  driver: DriverMeter,
): Stage[] {
  if (!series.isWrite)
    return [
      ["quorum and queue", driver.applyBeganMs],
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
