import { expect, test } from "bun:test";
import { type Comparison, compare, type KeyRecord, type KVError, operations } from "kvraft";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { inCluster } from "./served-state.ts";

// One real state machine stands behind a fake server. test/e2e/package/programs/transaction-types.ts checks the types.

function textOf(record: KeyRecord | undefined): string | undefined {
  return record && fromUtf8(record.value);
}

test("a transaction runs the operations of the branch that its conditions choose", () =>
  inCluster(async (client) => {
    await client.put("door", "open");
    const close = () =>
      client
        .transaction()
        .if(compare.valueOf("door").is("open"), compare.createdOf("window").is(0))
        .then(operations.put("door", "closed"), operations.add("visits", 2), operations.get("door"))
        .else(operations.get("door"), operations.count({ prefix: "" }));
    const first = await close();
    if (!first.isTrue) throw new Error("the conditions are true");
    const [nothing, sum, door] = first.results;
    expect([nothing, sum, textOf(door)]).toEqual([undefined, 2n, "closed"]);
    expect(door).toMatchObject({ created: 2, modified: 3, count: 2 });
    expect(first.revision).toBe(3);

    const second = await close();
    if (second.isTrue) throw new Error("the door is closed already");
    const [present, count] = second.results;
    expect([textOf(present), count, second.revision]).toEqual(["closed", 2, 3]);
    expect(second.results[2]).toBeUndefined();
  }));

test("a transaction without conditions has only one type of result", () =>
  inCluster(async (client) => {
    const { isTrue, results } = await client.transaction().then(operations.delete("a"), operations.get("a"));
    const [existed, record] = results;
    expect([isTrue, existed, record]).toEqual([true, false, undefined]);
  }));

test("each operation has its result", () =>
  inCluster(async (client) => {
    await client.batch(["a1", "a2", "b"].map((key) => ({ type: "put", key, value: `v${key}` })));
    const { results } = await client
      .transaction()
      .then(
        operations.range({ prefix: "a", limit: 1 }),
        operations.range({ start: "a2", keysOnly: true }),
        operations.put("b", "new", { returnsPrevious: true }),
        operations.touch("b"),
        operations.delete("b", { returnsPrevious: true }),
        operations.deleteRange({ prefix: "a" }, { returnsPrevious: true }),
        operations.deleteRange({ prefix: "a" }),
      );
    const [some, keys, before, touched, deleted, all, none] = results;
    expect([some.records.map((record) => record.valueText), some.hasMore]).toEqual([["va1"], true]);
    expect([keys.records.map((record) => record.keyText), keys.hasMore]).toEqual([["a2", "b"], false]);
    expect(keys.records[0]).toMatchObject({ value: new Uint8Array(0), created: 0, modified: 0, count: 0 });
    expect([textOf(before), touched, textOf(deleted), none]).toEqual(["vb", undefined, "new", 0]);
    expect(all.map(({ keyText, valueText }) => `${keyText}=${valueText}`)).toEqual(["a1=va1", "a2=va2"]);
  }));

test("an inner transaction has its own branch, and sees the state before the outermost one", () =>
  inCluster(async (client) => {
    const inner = client
      .transaction()
      .if(compare.createdOf("a").is(0))
      .then(operations.put("b", "1"))
      .else(operations.get("a"));
    const { results } = await client
      .transaction()
      .then(operations.put("a", "1"), operations.transaction(inner));
    const isTrue: boolean = results[1].isTrue;
    expect(isTrue).toBe(true);
    expect(await client.get("b")).toBe("1");
  }));

test("conditions compare numbers, leases and whole ranges", () =>
  inCluster(async (client) => {
    await client.put("a1", "5");
    await client.put("a2", "6");
    const holds = async (condition: Comparison) => (await client.transaction().if(condition).then()).isTrue;
    expect(await holds(compare.bytesOf({ prefix: "a" }).isGreater("4"))).toBe(true);
    expect(await holds(compare.bytesOf({ prefix: "a" }).isLess("6"))).toBe(false);
    expect(await holds(compare.valueOf("missing").isNot("4"))).toBe(false);
    expect(await holds(compare.createdOf("a1").is(2))).toBe(true);
    expect(await holds(compare.modifiedOf("a2").isGreater(2))).toBe(true);
    expect(await holds(compare.countOf("a1").isNot(1))).toBe(false);
    expect(await holds(compare.leaseOf("a1").is("0000000000000000"))).toBe(true);
    expect(await holds(compare.leaseOf("a1").is(0))).toBe(true);
    expect(await holds(compare.leaseOf("missing").isGreater(0))).toBe(false);
  }));

test("a transaction runs once, however often it is awaited", () =>
  inCluster(async (client) => {
    const add = client.transaction().then(operations.add("n"));
    expect((await add).results[0]).toBe(1n);
    expect((await add.run({ timeoutMs: 100 })).results[0]).toBe(1n);
    expect(await client.get("n")).toBe("1");
  }));

test("a transaction that cannot be applied is done, says why, and changes nothing", () =>
  inCluster(async (client) => {
    await client.put("a", "text");
    const failing = [
      [operations.add("a"), "ErrNotNumber", "is not a decimal number"],
      [operations.touch("missing"), "ErrNoKey", "does not exist"],
    ] as const;
    for (const [operation, code, why] of failing) {
      const error: KVError = await client
        .transaction()
        .then(operations.put("b", "1"), operation)
        .then(
          () => undefined as never,
          (reason) => reason as KVError,
        );
      expect([error.outcome, error.code]).toEqual(["done", code]);
      expect(error.message).toContain(why);
      expect(await client.get("b")).toBeUndefined();
    }
  }));

test("mistakes in the parts of a transaction are TypeErrors, and nothing is sent", () =>
  inCluster(async (client, cluster) => {
    expect(() => client.transaction().if("a")).toThrow('found "a", wanted a condition');
    expect(() => client.transaction().then("a")).toThrow('found "a", wanted an operation, for example');
    const early = (async () => await client.transaction().if(compare.countOf("a").is(0)))();
    expect(await early.catch(String)).toContain("only after its operations were added");
    expect(() => compare.valueOf("a").is(1)).toThrow(TypeError);
    expect(() => compare.createdOf("a").is("1")).toThrow('Cannot use "1" as created');
    expect(() => compare.leaseOf("a").is("1")).toThrow("wanted 16 hexadecimal digits");
    expect(() => operations.add("a", 2 ** 53)).toThrow("Cannot add");
    expect(() => operations.add("a", 2n ** 63n)).toThrow("Cannot add");
    expect(() => operations.range({ limit: 0 })).toThrow("Cannot use 0 as limit");
    expect(() => operations.deleteRange({})).toThrow('give {prefix: ""}');
    let deep = client.transaction().then();
    for (let depth = 1; depth < 9; depth++)
      deep = client.transaction().then(operations.transaction(deep)) as never;
    expect(await deep.run().catch(String)).toContain("nested more than 8 deep");
    const many = Array.from({ length: 20_001 }, () => operations.get("a"));
    expect(
      await client
        .transaction()
        .then(...many)
        .run()
        .catch(String),
    ).toContain("at most 20000 are allowed");
    expect(cluster.servers[0]!.requests).toEqual([]);
  }));

test("a missing key is not an empty value in a condition", () =>
  inCluster(async (client) => {
    await client.put("empty", "");
    expect(await client.compareAndSet("missing", "", "1")).toBe(false);
    expect(await client.compareAndSet("empty", undefined, "1")).toBe(false);
    expect(await client.compareAndSet("empty", "", "1")).toBe(true);
  }));
