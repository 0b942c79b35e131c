import { afterEach, expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { channel, tracingChannel } from "node:diagnostics_channel";
import { z } from "zod";
import { makeKVClient, operations } from "../../../src/client/kv-client.ts";
import { errorOf, onStage } from "./stage.ts";

// A client with the real clock and network opens the channels for all. This one never connects.
await makeKVClient("127.0.0.1:1").close();
const [calls, connections] = [tracingChannel("kvraft:call"), channel("kvraft:connection")];

const undo = [];
afterEach(() => {
  for (const each of undo.splice(0)) each();
});
function record(from, messages = []) {
  const listener = (message) => messages.push({ ...message });
  from.subscribe(listener);
  undo.push(() => from.unsubscribe(listener));
  return messages;
}

test(
  "kvraft:call has each call's name and whole key, and never a value or a password",
  onStage(async ({ client }) => {
    const all = [];
    for (const name of ["start", "end", "asyncStart", "asyncEnd", "error"]) record(calls[name], all);
    const [started, ended, failed] = [calls.start, calls.asyncEnd, calls.error].map((each) => record(each));
    const numbers = client.namespace("app/").collection("numbers/", z.number());
    await client.put(Buffer.from("app/numbers/a"), "secret");
    expect(await client.get("app/numbers/a")).toBe("secret");
    expect((await errorOf(numbers.modify("a", () => 1))).message).toContain("secret");
    await errorOf(client.update("b", () => Promise.reject(new Error("secret"))));
    await errorOf(client.increment("app/numbers/a"));
    await client.transaction().then(operations.get("app/numbers/a"));
    await client.scan().toArray();
    await client.users.add("ada", "a secret");
    await client.auth.login("ada", "a secret");
    await client.withLock("locks/a", () => {});
    expect(started.map(({ name, key }) => `${name} ${key}`)).toEqual([
      "put app/numbers/a",
      "get app/numbers/a",
      "modify app/numbers/a",
      "update b",
      "increment app/numbers/a",
      "transaction undefined",
      "scan undefined",
      "users.add undefined",
      "auth.login undefined",
      "lock locks/a",
      "lease.revoke undefined",
    ]);
    expect(ended.map(({ name }) => name)).toEqual(started.map(({ name }) => name));
    expect(failed.map(({ error }) => error.code)).toEqual(["NotJson", undefined, "ErrNotNumber"]);
    const fields = all.map(({ error, ...rest }) => ({ ...rest, ...error, message: error?.message }));
    expect(JSON.stringify(fields)).not.toContain("secret");
    expect(all.filter(({ result }) => result !== undefined)).toEqual([]);
  }),
);

test(
  "kvraft:call shows each attempt of a transaction, and why it was repeated",
  onStage(async ({ client }) => {
    const ended = record(calls.asyncEnd);
    await client.namespace("app/").transact(async (tx) => {
      if ((await tx.get("a")) === undefined) await client.put("app/a", "1");
      tx.put("a", "2");
    });
    expect(ended.map(({ name, error }) => [name, error?.code])).toEqual([
      ["put", undefined],
      ["transact.attempt", "Conflict"],
      ["transact.attempt", undefined],
      ["transact", undefined],
    ]);
  }),
);

test(
  "a store that is bound to kvraft:call reaches the call's function, and traced writes keep their order",
  onStage(async ({ client }) => {
    const store = new AsyncLocalStorage();
    calls.start.bindStore(store, ({ name }) => name);
    undo.push(() => calls.start.unbindStore(store));
    expect((await client.modify("a", () => store.getStore())).value).toBe("modify");
    await Promise.all([
      client.put("a", "1"),
      client.increment("a"),
      client.batch([{ type: "put", key: "b", value: "" }]),
    ]);
    expect(await client.get("a")).toBe("2");
  }),
);

test(
  "kvraft:connection tells of connections and of each new leader",
  onStage(async ({ world, client: earlier }) => {
    await earlier.close();
    const events = record(connections);
    const nameOf = ({ address }) => `${address.host}:${address.port}`;
    const client = world.client();
    await client.members();
    await client.put("a", "1");
    const first = world.leader;
    const write = client.put("a", "2");
    first.crash();
    await write;
    await client.get("a");
    const of = (type) => events.filter((event) => event.type === type).map(({ address }) => address);
    expect([of("leader"), of("disconnected")]).toEqual([[first, world.leader].map(nameOf), [nameOf(first)]]);
    expect(events.find(({ type }) => type === "disconnected").reason).toContain("reset");
    await client.close();
    expect(of("disconnected").sort()).toEqual(of("connected").sort());
  }, 3),
);
