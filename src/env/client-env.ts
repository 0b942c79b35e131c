import { BunClock } from "./bun-clock.ts";
import type { Clock } from "./clock.ts";
import { BunNet } from "./net/bun-net.ts";
import type { Dialer } from "./net/net.ts";
import { NodeNet } from "./net/node-net.ts";
import { nodeOs } from "./node-modules.ts";

/** Returns the real clock and the real network of a client, on Bun or on Node.js. `BunClock` works on both. */
export function realClientEnv(options: { readonly exitsSoon?: boolean } = {}): {
  readonly clock: Clock;
  readonly net: Dialer;
  readonly holder?: () => string;
} {
  checkRuntime();
  const clock = new BunClock();
  return {
    clock,
    net: "Bun" in globalThis ? new BunNet({ ...options, isClient: true }) : new NodeNet(clock),
    holder,
  };
}

/** Tests a feature that the client uses, and not the version, so that only a program that would fail is refused. */
function checkRuntime(): void {
  if (typeof Promise.withResolvers === "function") return;
  throw new Error(
    `Cannot use kvraft's client on Node.js ${process.versions.node}: it needs Node.js 26 or later; upgrade Node.js`,
  );
}

function holder(): string {
  return JSON.stringify({ host: nodeOs().hostname(), pid: process.pid });
}

export function processVariables(): Readonly<Record<string, string | undefined>> {
  return process.env;
}
