import type { Clock } from "../clock.ts";

const gridMs = 100;
const shiftPartMax = 0.05;

/**
 * Returns about `periodMs`, so that a periodic timer drifts towards a multiple of 100 ms on the wall clock. The timers of a
 * process, and the pings of members with synchronized clocks, then share their wakes. A wrong clock only loses that saving.
 */
export function coalescedMs(clock: Clock, periodMs: number): number {
  if (periodMs % gridMs !== 0) return periodMs;
  const lateMs = ((clock.wallMs() + gridMs / 2) % gridMs) - gridMs / 2;
  const shiftMsMax = shiftPartMax * periodMs;
  return periodMs - Math.max(-shiftMsMax, Math.min(lateMs, shiftMsMax));
}
