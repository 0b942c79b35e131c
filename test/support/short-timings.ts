import { defaultTimings } from "../../src/config/defaults.ts";

/** Simulated clusters elect their leaders sooner with these timings. */
export const shortTimings = { ...defaultTimings, heartbeatMs: 50, electionMinMs: 300, electionMaxMs: 600 };
