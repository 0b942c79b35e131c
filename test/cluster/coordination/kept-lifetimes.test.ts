// Goal: a write after a read changes a TTL or a lease only as the program has asked.
import { expect, test } from "bun:test";
import { z } from "zod";
import { deleteKey, operations } from "../../../src/client/kv-client.ts";
import { errorOf, onStage } from "./stage.ts";

const minute = 60_000;

/** Describes the lifetime of a key as in "5 leased", with the minutes of its TTL. */
async function lifetimeOf(client, key) {
  const { remainingMs, expires, lease } = await client.getRecord(key);
  return (
    [expires && Math.round(remainingMs / minute), lease && "leased"].filter(Boolean).join(" ") || "endless"
  );
}

const reads = {
  get: (tx) => tx.get("a"),
  getMany: (tx) => tx.getMany(["a"]),
  scan: (tx) => tx.scan().toArray(),
  "a scan of keys": (tx) => tx.scan({ keysOnly: true }).toArray(),
};

test.each(Object.keys(reads))("after %s, a put must say what becomes of the TTL and the lease", (name) =>
  onStage(async ({ client }) => {
    const lease = await client.lease({ ttlMs: 10 * minute });
    const puts = [
      (tx, ...rest) => tx.put("a", "2", ...rest),
      (tx, ...rest) => tx.putJson("a", 2, ...rest),
      (tx, ...rest) => tx.collection(client.collection("")).put("a", 2, ...rest),
    ];
    const rows = [
      [{ ttlMs: 5 * minute }, {}, /remove the key's TTL.*{ttlMs: "keep"}.*{ttlMs: "none"}/],
      [{ lease }, { ttlMs: minute }, /remove the key's lease.*{lease: "keep"}.*{lease: "none"}/],
      [{ ttlMs: 5 * minute, lease }, {}, /{ttlMs: "keep", lease: "keep"}/],
      [{ ttlMs: 5 * minute, lease }, { ttlMs: "keep", lease: "keep" }, "5 leased"],
      [{ ttlMs: 5 * minute, lease }, { ttlMs: "none", lease: "none" }, "endless"],
      [{ ttlMs: 5 * minute }, { ttlMs: minute }, "1"],
      [{}, {}, "endless"],
    ];
    for (const put of puts)
      for (const [stored, options, expected] of rows) {
        await client.put("a", "1", stored);
        const call = client.transact((tx) => reads[name](tx).then(() => put(tx, options)));
        if (expected instanceof RegExp)
          expect([(await errorOf(call)).message, await client.get("a")]).toEqual([
            expect.stringMatching(expected),
            "1",
          ]);
        else expect(await call.then(() => lifetimeOf(client, "a"))).toBe(expected);
      }
  })(),
);

test(
  "the check follows the transaction's own writes, and spares a put without a read",
  onStage(async ({ client }) => {
    const rows = [
      [(tx) => tx.count(), "endless"],
      [(tx) => tx.get("a").then(() => tx.delete("a")), "endless"],
      [(tx) => tx.get("a").then(() => tx.deleteRange({ prefix: "a" })), "endless"],
      [(tx) => tx.get("a").then(() => tx.put("a", "2", { ttlMs: "none" })), "endless"],
      [(tx) => tx.get("a").then(() => tx.put("a", "2", { ttlMs: "keep" })), "TypeError"],
      [(tx) => tx.modify("a", () => "2"), "TypeError"],
    ];
    for (const [before, expected] of rows) {
      await client.put("a", "1", { ttlMs: minute });
      const call = client.transact((tx) => before(tx).then(() => tx.put("a", "3")));
      expect(
        await call.then(
          () => lifetimeOf(client, "a"),
          ({ name }) => name,
        ),
      ).toBe(expected);
    }
  }),
);

test(
  "putIfRevision of a collection with a schema must say what becomes of the TTL",
  onStage(async ({ client }) => {
    const numbers = client.collection("", z.number());
    const revision = await numbers.put("a", 1, { ttlMs: minute });
    expect((await errorOf(numbers.putIfRevision("a", 2, revision, { replace: true }))).message).toContain(
      "remove the key's TTL",
    );
    expect(await numbers.putIfRevision("a", 2, revision, { replace: true, ttlMs: "keep" })).toBe(true);
    expect(await lifetimeOf(client, "a")).toBe("1");
  }),
);

const changes = {
  modify: (client, options) => client.modify("a", () => "2", options),
  update: (client, options) => client.update("a", () => "2", options),
  "modify of a collection": (client, options) => client.collection("").modify("a", () => 2, options),
  "update of a collection": (client, options) => client.collection("").update("a", () => 2, options),
  "modify of a transaction": (client, options) => client.transact((tx) => tx.modify("a", () => "2", options)),
};

test.each(Object.keys(changes))("each option of %s has one meaning for a TTL", (name) =>
  onStage(async ({ client }) => {
    const lease = await client.lease({ ttlMs: 10 * minute });
    const states = [undefined, {}, { ttlMs: 5 * minute }, { lease }];
    const rows = [
      [{}, ["endless", "endless", "5", "leased"]],
      [{ ttlMs: minute }, ["refused", "refused", "refused", "refused"]],
      [{ ttlMsIfNew: minute }, ["1", "endless", "5", "leased"]],
      [{ renewTtlMs: minute }, ["1", "1", "1", "1 leased"]],
      [{ ttlMs: "keep", lease: "keep" }, ["endless", "endless", "5", "leased"]],
      [{ ttlMs: "none", lease: "none" }, ["endless", "endless", "endless", "endless"]],
      [{ lease }, ["leased", "leased", "refused", "leased"]],
      [{ lease, ttlMs: "none" }, ["leased", "leased", "leased", "leased"]],
      [{ lease, ttlMs: "keep" }, ["leased", "leased", "5 leased", "leased"]],
      [{ lease: await client.lease({ ttlMs: 10 * minute }) }, ["leased", "leased", "refused", "refused"]],
    ];
    for (const [options, expected] of rows) {
      const found = [];
      for (const state of states) {
        await (state ? client.put("a", "1", state) : client.delete("a"));
        const refused = ({ message }) =>
          /renewTtlMs.*ttlMsIfNew|leave out lease/.test(message) ? "refused" : message;
        found.push(await changes[name](client, options).then(() => lifetimeOf(client, "a"), refused));
      }
      expect(found, Object.keys(options).join()).toEqual(expected);
    }
    await client.put("a", "1", { ttlMs: 5 * minute });
    const { expires } = await client.getRecord("a");
    await changes[name](client, { expires: expires + minute });
    expect(await lifetimeOf(client, "a")).toBe("6");
    for (const wrong of [{ ttlMsIfNew: 1 }, { renewTtl: minute }, { ttlMsIfNew: minute, renewTtlMs: minute }])
      expect(await errorOf(changes[name](client, wrong))).toBeInstanceOf(TypeError);
  })(),
);

test(
  "rename moves a TTL, and replaces it only with renewTtlMs",
  onStage(async ({ client }) => {
    await client.put("a", "1");
    expect((await errorOf(client.rename("a", "b", { ttlMs: minute }))).message).toContain("renewTtlMs");
    await client.rename("a", "b", { renewTtlMs: 5 * minute });
    await client.rename("b", "c");
    expect(await lifetimeOf(client, "c")).toBe("5");
    await client.rename("c", "d", { renewTtlMs: minute });
    expect(await lifetimeOf(client, "d")).toBe("1");
  }),
);

test(
  "rename of a transaction moves the stored text and the lifetime, also after the function's own writes",
  onStage(async ({ client }) => {
    const lease = await client.lease({ ttlMs: 10 * minute });
    const rows = [
      [{ ttlMs: 5 * minute, lease }, () => {}, "5 leased", " 1"],
      [{}, () => {}, "endless", " 1"],
      [{ ttlMs: 5 * minute }, (tx) => tx.put("a", "2", { ttlMs: "keep" }), "5", "2"],
      [{}, (tx) => tx.put("a", "2", { ttlMs: "keep" }), "endless", "2"],
      [{}, (tx) => [tx.delete("a"), tx.increment("a", 3, { ttlMs: minute })], "1", "3"],
    ];
    for (const [lifetime, before, expected, value] of rows) {
      await client.put("a", " 1", lifetime);
      await client.put("b", "old", { ttlMs: 9 * minute });
      const results = await client.transact(async (tx) => {
        before(tx);
        return Promise.all([
          tx.rename("a", "b"),
          tx.rename("a", "b", { overwrite: true }),
          tx.rename("a", "c"),
        ]);
      });
      expect(results).toEqual([false, true, false]);
      expect([await client.count(), await client.get("b"), await lifetimeOf(client, "b")]).toEqual([
        1,
        value,
        expected,
      ]);
    }
    const dropping = client.transact((tx) => tx.rename("b", "c").then(() => tx.put("c", "")));
    expect((await errorOf(dropping)).message).toContain("remove the key's TTL");
    expect((await errorOf(client.transact((tx) => void tx.rename("b", "c")))).message).toContain(
      "await each",
    );
    await client.transact((tx) => tx.rename("b", "c", { renewTtlMs: 2 * minute }));
    expect(await lifetimeOf(client, "c")).toBe("2");
  }),
);

test(
  '"none" overrides the lifetime of a batch or a transaction, and is refused for a counter',
  onStage(async ({ client }) => {
    await client.batch([{ type: "put", key: "a", value: "", ttlMs: "none" }], { ttlMs: minute });
    await client
      .namespace("n/")
      .transaction({ ttlMs: minute })
      .then(operations.put("b", "", { ttlMs: "none" }), operations.put("c", ""));
    expect(await Promise.all(["a", "n/b", "n/c"].map((key) => lifetimeOf(client, key)))).toEqual([
      "endless",
      "endless",
      "1",
    ]);
    expect(await errorOf(client.increment("d", 1, { ttlMs: "none" }))).toBeInstanceOf(TypeError);
  }),
);

test(
  "update deletes a key only for deleteKey, and modify never does",
  onStage(async ({ client }) => {
    const numbers = client.collection("");
    const updates = [
      (next) => client.update("a", next),
      (next) => client.updateBytes("a", next),
      (next) => client.namespace("").update("a", next),
      (next) => numbers.update("a", next),
    ];
    for (const update of updates) {
      await client.put("a", "1", { ttlMs: minute });
      expect((await errorOf(update(() => {}))).message).toMatch(/has returned undefined.*deleteKey/);
      for (const keys of [client, numbers])
        expect(await errorOf(keys.modify("a", () => deleteKey))).toBeInstanceOf(TypeError);
      expect(await client.get("a")).toBe("1");
      await update(async () => deleteKey);
      expect(await client.get("a")).toBeUndefined();
    }
  }),
);
