/**
 * bun-net.real.test.ts runs this program in a network where 203.0.113.1 never answers. It counts the open descriptors
 * before and after it cancels some attempts to connect.
 */
import { readdirSync } from "node:fs";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import { afterRunning } from "../../support/running-time.ts";

const net = new BunNet();
const handler = { data: () => {}, drain: () => {}, ended: () => {}, closed: () => {} };
const descriptors = () => readdirSync("/proc/self/fd").length;

// The first attempt opens some descriptors that all later attempts share.
net.connect("203.0.113.1", 5001, () => handler, console.log).cancel();
await Bun.sleep(50);
const before = descriptors();
const dials = Array.from({ length: 30 }, () => net.connect("203.0.113.1", 5001, () => handler, console.log));
await new Promise((resolve) => afterRunning(200, resolve));
const during = descriptors();
for (const dial of dials) dial.cancel();
await new Promise((resolve) => afterRunning(200, resolve));
console.log(
  `${during - before} more while they hang, ${descriptors() - before} more when they were given up`,
);
process.exit(0);
