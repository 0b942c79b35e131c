import { expect, test } from "bun:test";
import { z } from "zod";
import { errorOf, onStage } from "./stage.ts";

const Account = z.object({ balance: z.number(), currency: z.string().default("EUR") });

test(
  "a function that returns nothing writes nothing, in a collection, a client and a namespace",
  onStage(async ({ client }) => {
    const accounts = client.collection("accounts/", Account);
    const revision = await accounts.put("ada", { balance: 100 });
    const withdraw = (account) => {
      account.balance -= 500;
      if (account.balance < 0) return;
      return account;
    };
    const value = '{"balance":100,"currency":"EUR"}';
    expect([
      await accounts.modify("ada", withdraw),
      await client.modify("accounts/ada", () => {}),
      await client.namespace("accounts/").modify("ada", async () => {}),
      await accounts.modify("nobody", () => {}),
      await client.modify("nothing", () => {}),
    ]).toEqual([
      { key: "ada", value: { balance: 100, currency: "EUR" }, revision },
      { key: "accounts/ada", value, revision },
      { key: "ada", value, revision },
      undefined,
      undefined,
    ]);
    expect(await client.put("next", "")).toBe(revision + 1);
  }),
);

test(
  "modify resolves with the entry that it has written, also after conflicts, and keeps the TTL",
  onStage(async ({ client, program }) => {
    const clients = [client, (await program()).client];
    await client.collection("accounts/").put("ada", { balance: 0 }, { ttlMs: 60_000 });
    const entries = await Promise.all(
      Array.from({ length: 10 }, (_, at) =>
        clients[at % 2]
          .collection("accounts/", Account)
          .modify("ada", ({ balance }) => ({ balance: balance + 1 })),
      ),
    );
    expect(new Set(entries.map(({ value }) => value.balance)).size).toBe(10);
    const accounts = client.collection("accounts/", Account);
    for (const entry of entries)
      expect(await accounts.getEntry("ada", { revision: entry.revision })).toEqual(entry);
    expect((await client.getRecord("accounts/ada")).remainingMs).toBeGreaterThan(0);
    expect(await client.modify("new", (value) => value ?? "")).toEqual({
      key: "new",
      value: "",
      revision: (await client.getRecord("new")).modified,
    });
  }),
);

test(
  "modify changes nothing if its function throws, or a value is invalid",
  onStage(async ({ client }) => {
    const accounts = client.collection("accounts/", Account);
    await accounts.put("ada", { balance: 1 });
    const revision = await client.put("accounts/bytes", Uint8Array.of(0xff));
    const errors = [];
    for (const call of [
      () => accounts.modify("ada", () => Promise.reject(new RangeError())),
      () => accounts.modify("ada", () => ({ balance: "all" })),
      () => accounts.modify("bytes", () => ({ balance: 1 })),
      () => client.modify("accounts/bytes", () => "text"),
      () => client.modify("accounts/ada", () => null),
      () => client.modify("accounts/ada", "2"),
      () => accounts.modify("ada", { balance: 2 }),
    ])
      errors.push(await errorOf(call()));
    expect(errors.map(({ code, name }) => code ?? name).join(" ")).toBe(
      "RangeError NotValid NotJson NotText TypeError TypeError TypeError",
    );
    expect(await client.put("next", "")).toBe(revision + 1);
  }),
);

test.each([
  ["null", (account) => (account.balance < 500 ? null : account)],
  ["a boolean", (account) => account.balance >= 500 && account],
  ["a number", (account) => (account.balance += 5)],
])("without a schema, a function that slips and returns %s is refused", (what, slip) =>
  onStage(async ({ client }) => {
    const accounts = client.collection("accounts/");
    await accounts.put("ada", { balance: 100 });
    expect((await errorOf(accounts.modify("ada", slip))).message).toContain(`returned ${what}`);
    expect(await accounts.get("ada")).toEqual({ balance: 100 });
    await accounts.put("count", 1);
    expect((await accounts.modify("count", (count) => count + 1)).value).toBe(2);
  })(),
);
