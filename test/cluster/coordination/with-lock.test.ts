import { expect, test } from "bun:test";
import { aborted, errorOf, onStage } from "./stage.ts";

const leftOf = async (client) => [
  await client.count({ prefix: "locks/" }),
  (await client.status())[0].leases,
];

test(
  "withLock excludes others, resolves with the result, and releases also after an exception",
  onStage(async ({ client, program, sleep }) => {
    const events = [];
    const work = (name) => async (lock) => {
      events.push(`${name} begins`);
      await sleep(50);
      await client.put("result", name, { whileHeld: lock });
      events.push(`${name} ends`);
      return name;
    };
    const other = (await program()).client.namespace("locks/");
    const first = client.withLock("locks/a", work("first"));
    await sleep(20);
    expect(await Promise.all([first, other.withLock("a", work("second"))])).toEqual(["first", "second"]);
    expect(events).toEqual(["first begins", "first ends", "second begins", "second ends"]);
    const thrown = new RangeError();
    expect(
      await errorOf(
        client.withLock("locks/a", () => {
          throw thrown;
        }),
      ),
    ).toBe(thrown);
    expect(await client.withLock("locks/a", (lock) => lock.release().then(() => "early"))).toBe("early");
    expect(await errorOf(client.withLock("locks/a", { waitMs: 0 }))).toBeInstanceOf(TypeError);
    expect(await leftOf(client)).toEqual([0, 0]);
  }),
);

test(
  "withLock rejects if the lock was lost, also so late that only the servers know it",
  onStage(async ({ client, program }) => {
    const holder = await program();
    const cutOff = async (lock) => {
      const resume = holder.holdAnswers();
      await aborted(lock.signal);
      resume();
    };
    for (const work of [
      (lock) => client.delete(lock.key),
      (lock) => client.leases.revoke(lock.lease),
      cutOff,
    ]) {
      const { code, outcome } = await errorOf(holder.client.withLock("locks/a", work, { ttlMs: 1000 }));
      expect([code, outcome, await leftOf(client)]).toEqual(["LockLost", "unknown", [0, 0]]);
    }
  }),
);

test(
  "the signal and the time limit of withLock are for the wait, and a failed release keeps the result",
  onStage(async ({ client, program, sleep }) => {
    const stop = new AbortController();
    const work = async (lock) => {
      stop.abort();
      await sleep(300);
      const { code } = await errorOf(
        client.withLock("locks/a", () => expect.unreachable(), { timeoutMs: 100 }),
      );
      return [code, lock.signal.aborted];
    };
    const options = { signal: stop.signal, timeoutMs: 100 };
    expect(await client.withLock("locks/a", work, options)).toEqual(["Locked", false]);
    expect(await leftOf(client)).toEqual([0, 0]);
    const holder = await program();
    expect(await holder.client.withLock("locks/a", () => holder.holdAnswers() && "done")).toBe("done");
  }),
);
