// Goal: nothing runs after its scope has closed. A timer that outlives its server keeps a program that embeds it alive.
import { expect, test } from "bun:test";
import { KVServer } from "../../../../src/server/kv-server.ts";
import { withSites } from "./with-sites.ts";

/** Returns a function that stops a machine of `site`, and resolves with where its remaining timers were set. */
function trackTimers(site) {
  const timers = new Map();
  site.startServer = (config, options, machine) => {
    const pending = new Set();
    timers.set(machine, pending);
    const { clock } = options.env;
    const after = clock.after.bind(clock);
    clock.after = (ms, run) => {
      const origin = new Error(`a timer of ${ms} ms`);
      const timer = after(ms, () => pending.delete(origin) && run());
      pending.add(origin);
      return { cancel: () => pending.delete(origin) && timer.cancel() };
    };
    return KVServer.start(config, options);
  };
  return async (machine) => {
    await machine.stop();
    await site.world.sleep(20);
    // A connection that closes in order waits a moment for a silent peer.
    return [...timers.get(machine)]
      .map(({ stack }) => stack)
      .filter((stack) => !stack.includes("byte-link.ts"));
  };
}

const states = {
  "waits for the other founders": ({ b }) => b.machines[0].start(),
  "waits to seed": ({ b, cut }) => {
    cut("drop");
    b.start();
  },
  follows: ({ b, caughtUp }) => {
    b.start();
    return caughtUp();
  },
  "cannot reach its source": async ({ a, b, caughtUp }) => {
    b.start();
    await caughtUp();
    a.crash();
  },
  "was promoted": async ({ world, b, caughtUp }) => {
    b.start();
    await caughtUp();
    await world.promote(b);
  },
};

test.each(Object.keys(states))("no timer outlives a server that %s", (state) =>
  withSites([1, 2], async (story) => {
    const stop = trackTimers(story.b);
    await states[state](story);
    await story.world.sleep(10_000);
    for (const machine of story.b.machines) if (machine.server) expect(await stop(machine)).toEqual([]);
  }),
);

test("no timer outlives a server that serves a standby", () =>
  withSites([1, 1], async ({ a, b, caughtUp }) => {
    const stop = trackTimers(a);
    a.crash();
    a.start();
    b.start();
    await caughtUp();
    expect(await stop(a.machines[0])).toEqual([]);
  }));
