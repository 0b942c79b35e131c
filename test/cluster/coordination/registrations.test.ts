import { expect, spyOn, test } from "bun:test";
import { alice, withUsers } from "../access/client-stage.ts";
import { errorOf, onStage } from "./stage.ts";

const ttlMs = 1000;

async function register(client, key, value) {
  const delays = [];
  return Object.assign(
    await client.register(key, value, { ttlMs, onDelay: (reason) => delays.push(reason) }),
    { delays },
  );
}

test(
  "a long outage changes no key, gives one warning, and delays an update",
  onStage(async ({ world, client, sleep }) => {
    using warning = spyOn(process, "emitWarning").mockImplementation(() => {});
    const me = await register(client, "a", "1");
    for (const key of "bc") await client.register(key, "", { ttlMs });
    const { modified } = await client.getRecord("c");
    world.machines[0].crash();
    await sleep(100);
    expect(await errorOf(me.update("2"))).toMatchObject({ outcome: "unknown", key: "a" });
    await sleep(7000);
    expect(me.isRegistered).toBe(false);
    world.start();
    await sleep(3 * ttlMs);
    expect([me.isRegistered, me.delays]).toEqual([
      true,
      [expect.stringContaining('"a" is delayed'), undefined],
    ]);
    expect([await client.get("a"), await client.put("next", "")]).toEqual(["2", modified + 2]);
    expect(warning.mock.calls.map(([text]) => text)).toEqual([expect.stringContaining("2 registrations")]);
  }),
);

test(
  "two processes with one key never fight, and each releases only its own",
  onStage(async ({ client, program, sleep }) => {
    const [first, second] = [await register(client, "a", "1"), await register(client, "a", "2")];
    const other = (await program()).client;
    const third = await register(other, "a", "3");
    await first.update("newer");
    await second.release();
    await sleep(2 * ttlMs);
    expect(await client.getRecord("a")).toMatchObject({ valueText: "3", count: 3 });
    expect([first, second, third].map((each) => each.isRegistered)).toEqual([false, false, true]);
    await other.close();
    await sleep(2 * ttlMs);
    expect([await client.get("a"), first.delays]).toEqual([
      "newer",
      [expect.stringContaining("another client"), undefined],
    ]);
    expect([(await errorOf(second.update(""))).code, (await errorOf(third.update(""))).code]).toEqual([
      "Released",
      "Closed",
    ]);
    await first.release();
    expect([await client.count(), await Array.fromAsync(client.leases.list())]).toEqual([0, []]);
  }),
);

test(
  "each update is one write, the last one wins, and a refused one is forgotten",
  onStage(async ({ client, sleep }) => {
    const me = await register(client, "a", "0");
    for (let value = 1; value < 300; value++) await me.update(`${value}`);
    const { count, lease } = await client.getRecord("a");
    expect(count).toBe(300);
    await client.leases.revoke(lease);
    await Promise.all([me.update("first"), me.update("last")]);
    expect((await errorOf(me.update(new Uint8Array(9 << 20)))).code).toBe("ErrTooLarge");
    await client.delete("a");
    await sleep(ttlMs);
    expect([await client.get("a"), me.delays]).toEqual(["last", []]);
  }),
);

test(
  "a release during a repair, and a first write without an answer, leave nothing",
  onStage(async ({ client, program, sleep }) => {
    const me = await register(client, "a", "");
    await client.leases.revoke((await client.getRecord("a")).lease);
    await Promise.all([errorOf(me.update("1")), me.release()]);
    const deaf = await program();
    deaf.holdAnswers();
    expect((await errorOf(deaf.client.register("b", "", { timeoutMs: 50 }))).outcome).toBe("unknown");
    await sleep(ttlMs);
    expect([await client.count(), await Array.fromAsync(client.leases.list())]).toEqual([0, []]);
  }),
);

test.each(["readwrite", "write"])(
  "the loss of the permission %s is reported once, and harms no other registration",
  (access) =>
    withUsers(async ({ admin, as, sleep }) => {
      const client = as(alice);
      await admin.roles.grant("shop", "write", "extra");
      expect((await errorOf(register(client, "extra", "1"))).code).toBe("ErrPermission");
      await admin.roles.grant("shop", "readwrite", "extra");
      const [lost, kept] = [await register(client, "extra", "1"), await register(client, "shop/a", "2")];
      await admin.roles.revoke("shop", access, "extra");
      await admin.delete("shop/a");
      await sleep(3 * ttlMs);
      expect([await admin.get("extra"), await admin.get("shop/a"), lost.isRegistered]).toEqual([
        undefined,
        "2",
        false,
      ]);
      await admin.roles.grant("shop", "readwrite", "extra");
      await sleep(ttlMs);
      expect([await admin.get("extra"), lost.delays, kept.delays]).toEqual([
        "1",
        [expect.stringContaining("alice"), undefined],
        [],
      ]);
    })(),
);

test(
  "more registrations than one request renews all stay",
  onStage(async ({ client, sleep }) => {
    await Promise.all(Array.from({ length: 1100 }, (_, at) => register(client, `${at}`, "")));
    const revision = await client.put("next", "");
    await sleep(2 * ttlMs);
    expect(await client.put("next", "")).toBe(revision + 1);
  }),
);

test(
  "a lasting delay is reported again when its reason has changed",
  onStage(async ({ world, program, sleep }) => {
    const service = await program();
    const me = await register(service.client, "a", "1");
    world.machines[0].crash();
    await sleep(6000);
    world.machines[0].disk = world.add().disk;
    world.machines[0].start();
    await sleep(11_000);
    expect(me.delays).toEqual([
      expect.stringContaining("Cannot reach"),
      expect.stringMatching(/This is cluster.*restart this application/),
    ]);
  }),
);
