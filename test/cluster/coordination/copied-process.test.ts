// Goal: a process that is resumed from a snapshot shares neither its session nor its lock keys with its other copies.
import { expect, test } from "bun:test";
import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import { onStage } from "./stage.ts";

/** A client that draws the same names as every other copy until `resume`, and whose sockets can die without an error. */
function copyOf(world, ownName) {
  const state = { names: 0, prefix: "snapshot", stoppedMs: 0, sockets: [] };
  const clock = {
    monotonicMs: () => world.clock.monotonicMs() - state.stoppedMs,
    wallMs: () => world.clock.wallMs(),
    after: (ms, run) => world.clock.after(ms, run),
    soon: (run) => world.clock.soon(run),
  };
  const connect = (host, port, opened, failed) =>
    world.net.connect(
      host,
      port,
      (socket) => {
        const own = { socket, handler: undefined, isDead: false, isClosed: false };
        state.sockets.push(own);
        // The simulated socket may take no byte at all.
        const write = (...given) => (own.isClosed ? -1 : socket.write(...given) || write(...given));
        const handler = opened(
          new Proxy(socket, {
            get: (_, name) => (name === "write" ? write : (socket[name]?.bind?.(socket) ?? socket[name])),
          }),
        );
        own.handler = handler;
        return {
          data: (bytes) => own.isDead || handler.data(bytes),
          drain: () => handler.drain(),
          ended: () => handler.ended(),
          closed: (reason) => handler.closed(reason),
        };
      },
      failed,
    );
  const env = { clock, net: { connect }, newName: () => `${state.prefix}${state.names++}` };
  const [end] = clientEndsOf(world.addresses, env);
  // A session is known by its name and its time.
  Object.defineProperty(end, "serverTimeMs", { value: 1, configurable: true });
  const resume = (how, stoppedMs) => {
    delete end.serverTimeMs;
    state.prefix = ownName;
    for (const own of state.sockets) {
      if (how === "closed sockets") own.socket.terminate();
      else own.isDead = true;
      own.isClosed = how.endsWith("not seen");
      if (own.isClosed) world.clock.after(1, () => own.handler.closed("reset"));
    }
    if (how === "dead sockets") state.stoppedMs += stoppedMs;
  };
  return { client: new KVClient([end], { env }), resume, flush: () => end.flush() };
}

test.each([
  ["closed sockets", 3_000],
  ["closed sockets that they have not seen", 3_000],
  ["dead sockets", 3_000],
  ["dead sockets", 11 * 60_000],
])("two copies with %s keep all their pipelined writes after %d ms", (how, stoppedMs) =>
  onStage(async ({ world, client, sleep }) => {
    const copies = ["a", "b"].map((name) => ({ name, ...copyOf(world, name) }));
    // The second put is a duplicate of the first, which leaves both clients in the same state.
    for (const copy of copies) await copy.client.put("started", "1");
    for (let passedMs = 0; passedMs < stoppedMs; passedMs += 50) {
      world.clock.run(50);
      world.machines[0].runDisk();
    }
    for (const { resume } of copies) resume(how, stoppedMs);
    if (!how.endsWith("not seen")) await sleep(1);
    await Promise.all(
      copies.flatMap((copy) => [1, 2, 3].map((at) => copy.client.put(`${copy.name}${at}`, "1"))),
    );
    expect(await client.count({ end: "c" })).toBe(6);
  })(),
);

test.each(["closed sockets", "dead sockets"])(
  "two copies with %s and a pending write keep their new writes",
  (how) =>
    onStage(async ({ world, client, sleep }) => {
      const copies = ["a", "b"].map((name) => ({ name, ...copyOf(world, name) }));
      for (const copy of copies) await copy.client.put("started", "1");
      await sleep(3_000);
      const pending = copies.map((copy) => copy.client.increment("pending"));
      // The write has left before the snapshot. Otherwise it could not be told from a new write of each copy.
      for (const { flush } of copies) flush();
      for (const { resume } of copies) resume(how, 3_000);
      await sleep(1);
      await Promise.all([...pending, ...copies.map((copy) => copy.client.put(copy.name, "1"))]);
      expect([await client.count({ end: "c" }), await client.get("pending")]).toEqual([2, "1"]);
    })(),
);

test(
  "a resumed process takes no spare key of a lock, and one that keeps running does",
  onStage(async ({ world, sleep }) => {
    const { client, resume } = copyOf(world, "a");
    const keys = new Set();
    const isNewKey = async () => {
      const lock = await client.lock("l");
      await lock.release();
      return keys.size < keys.add(`${lock.key}`).size;
    };
    for (let count = 0; count < 12; count++) await isNewKey();
    expect(await isNewKey()).toBe(false);
    await sleep(3_000);
    resume("dead sockets", 3_000);
    expect(await isNewKey()).toBe(true);
  }),
);
