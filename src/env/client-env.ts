import { hostname } from "node:os";
import { BunClock } from "./bun-clock.ts";
import type { Clock } from "./clock.ts";
import { BunNet } from "./net/bun-net.ts";
import type { Dialer } from "./net/net.ts";
import { NodeNet } from "./net/node-net.ts";

/** Returns the real clock and the real network of a client, on Bun or on Node.js. `BunClock` works on both. */
export function realClientEnv(): {
  readonly clock: Clock;
  readonly net: Dialer;
  readonly holder?: () => string;
} {
  const clock = new BunClock();
  return { clock, net: "Bun" in globalThis ? new BunNet() : new NodeNet(clock), holder };
}

function holder(): string {
  return JSON.stringify({ host: hostname(), pid: process.pid });
}
