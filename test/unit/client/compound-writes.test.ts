import { expect, test } from "bun:test";
import { type BatchChange, deleteKey, type KVError } from "kvraft";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { inCluster } from "./served-state.ts";

test("each write resolves with its revision", () =>
  inCluster(async (client) => {
    expect(await client.put("a", "1")).toBe(2);
    expect(
      await client.batch([
        { type: "put", key: "b", value: "1" },
        { type: "delete", key: "a" },
      ]),
    ).toBe(3);
    expect(await client.update("b", () => "2")).toBe(4);
    expect(await client.batch([])).toBe(4);
  }));

test("putIfAbsent, compareAndSet and putIfRevision change a key only when their condition is true", () =>
  inCluster(async (client) => {
    expect(await client.putIfAbsent("a", "1")).toBe(true);
    expect(await client.putIfAbsent("a", "2")).toBe(false);
    expect(await client.compareAndSet("a", "2", "3")).toBe(false);
    expect(await client.compareAndSet("a", toUtf8("1"), "3")).toBe(true);
    expect(await client.compareAndSet("a", undefined, "4")).toBe(false);
    expect(await client.compareAndSet("b", undefined, "4")).toBe(true);
    const { modified } = (await client.getRecord("a"))!;
    expect(await client.putIfRevision("a", "5", modified - 1)).toBe(false);
    expect(await client.putIfRevision("a", "5", modified)).toBe(true);
    expect(await client.putIfRevision("c", "6", 0)).toBe(true);
    expect(await client.putIfRevision("c", "7", 0)).toBe(false);
    expect([await client.get("a"), await client.get("b"), await client.get("c")]).toEqual(["5", "4", "6"]);
  }));

test("increment adds to numbers of 64 bits, and refuses anything else", () =>
  inCluster(async (client) => {
    expect(await client.increment("n")).toBe(1n);
    expect(await client.increment("n", -3)).toBe(-2n);
    expect(await client.increment("n", 2n ** 63n - 1n)).toBe(2n ** 63n - 3n);
    const overflow = (await client.increment("n", 3).catch((error: unknown) => error)) as KVError;
    expect([overflow.outcome, overflow.code]).toEqual(["done", "ErrOverflow"]);
    await client.put("text", "1.5");
    const text = (await client.increment("text").catch((error: unknown) => error)) as KVError;
    expect([text.outcome, text.code]).toEqual(["done", "ErrNotNumber"]);
    expect(text.message).toMatch(/^Cannot increment "\w+", and nothing was changed/);
  }));

test("compact resolves with the oldest revision that can be read", () =>
  inCluster(async (client) => {
    for (const value of ["1", "2", "3"]) await client.put("a", value);
    expect(await client.compact(3)).toBe(3);
    for (const revision of [2, 99]) {
      const error = (await client.compact(revision).catch((reason: unknown) => reason)) as KVError;
      expect([error.outcome, error.code]).toEqual(["done", "ErrRevision"]);
    }
    expect(await client.compact()).toBe(4);
    expect(await client.compact(0).catch(String)).toContain("Cannot use 0 as revision");
  }));

test("rename moves a value, and does not overwrite a key unless it may", () =>
  inCluster(async (client) => {
    await client.put("a", "1");
    await client.put("b", "2");
    expect(await client.rename("missing", "c")).toBe(false);
    expect(await client.rename("a", "b")).toBe(false);
    expect(await client.get("a")).toBe("1");
    expect(await client.rename("a", "b", { overwrite: true })).toBe(true);
    expect([await client.get("a"), await client.get("b")]).toEqual([undefined, "1"]);
    expect(await client.rename("b", "b", { overwrite: true })).toBe(true);
    expect(await client.get("b")).toBe("1");
  }));

test("updates of one key by one client run one after the other, so that none has to try again", () =>
  inCluster(async (client) => {
    let calls = 0;
    const next = (value: string | undefined) => {
      calls++;
      return `${Number(value ?? 0) + 1}`;
    };
    await Promise.all(Array.from({ length: 20 }, () => client.update("n", next)));
    expect([await client.get("n"), calls]).toEqual(["20", 20]);
    await client.update("n", async () => deleteKey);
    expect(await client.getRecord("n")).toBeUndefined();
    await client.update("n", () => deleteKey);
  }));

test("update gives its function text, and updateBytes gives bytes", () =>
  inCluster(async (client) => {
    await client.put("a", "hello");
    await client.update("a", (value) => `${value} world`);
    expect(await client.get("a")).toBe("hello world");
    await client.updateBytes("a", (value) => Uint8Array.of(...value!.subarray(0, 1), 0xff));
    expect(await client.getBytes("a")).toEqual(Uint8Array.of(0x68, 0xff));
    await client.updateBytes("b", (value) => `${value}`);
    expect(await client.get("b")).toBe("undefined");
  }));

test("update refuses a value that is not text, because its bytes would be lost", () =>
  inCluster(async (client) => {
    await client.put("a", Uint8Array.of(0x68, 0xff));
    const error: KVError = await client.update("a", (value) => `${value}!`).catch((reason) => reason);
    expect([error.outcome, error.code]).toEqual(["refused", "NotText"]);
    expect(error.message).toContain("updateBytes");
    expect(await client.getBytes("a")).toEqual(Uint8Array.of(0x68, 0xff));
  }));

test("update tries again when the key has changed meanwhile", () =>
  inCluster(async (client) => {
    await client.put("a", "1");
    const seen: string[] = [];
    const revision = await client.update("a", async (value) => {
      seen.push(value!);
      if (seen.length < 4) await client.put("a", `${seen.length + 1}`);
      return `${seen.at(-1)} and mine`;
    });
    expect([seen, await client.get("a"), revision]).toEqual([["1", "2", "3", "4"], "4 and mine", 6]);
  }));

test("an update that waits for an earlier one ends at its own time limit, or with its signal", () =>
  inCluster(async (client, cluster) => {
    const slow = () => new Promise<string>((resolve) => cluster.clock.after(200, () => resolve("slow")));
    const first = client.update("a", slow);
    const abort = new AbortController();
    const codeOf = (error: KVError) => `${error.outcome}/${error.code}`;
    const late = client.update("a", () => "late", { timeoutMs: 50 }).catch(codeOf);
    const aborted = client.update("a", () => "aborted", { signal: abort.signal }).catch(codeOf);
    const last = client.update("a", (value) => `${value} and last`);
    expect(await late).toBe("not-done/Deadline");
    abort.abort();
    expect(await aborted).toBe("not-done/Aborted");
    expect([await first, await last]).toEqual([2, 3]);
    expect(await client.get("a")).toBe("slow and last");
  }));

test("update changes nothing when its function throws, and gives up when its time is up", () =>
  inCluster(async (client, cluster) => {
    await client.put("a", "1");
    const mistake = new RangeError("too small");
    const thrower = () => {
      throw mistake;
    };
    expect(await client.update("a", thrower).catch((error: unknown) => error)).toBe(mistake);
    // The time ends in the function. During a write, the outcome would rightly be unknown.
    const timeoutMs = 1000;
    let calls = 0;
    const always = async () => {
      await client.put("a", "other");
      if (++calls === 3) await new Promise<void>((resume) => cluster.clock.after(timeoutMs, resume));
      return "mine";
    };
    const late = (await client
      .update("a", always, { timeoutMs })
      .catch((error: unknown) => error)) as KVError;
    expect([late.outcome, late.code]).toEqual(["not-done", "Deadline"]);
    expect(late.message).toContain("other clients have changed the key after 2 reads");
    expect(await client.get("a")).toBe("other");
  }));

test("arguments that are not valid are TypeErrors, and nothing is sent", () =>
  inCluster(async (client, cluster) => {
    const wrong: [string, () => unknown][] = [
      ["as a key", () => client.putIfAbsent(1 as never, "")],
      ["as a value", () => client.compareAndSet("a", 1 as never, "")],
      ["as a value", () => client.compareAndSet("a", "", undefined as never)],
      ["as revision", () => client.putIfRevision("a", "", -1)],
      ["Cannot add 0.5", () => client.increment("a", 0.5)],
      ['found [object Object], wanted {type: "put"', () => client.batch([{} as BatchChange])],
      ["as a value", () => client.batch([{ type: "put", key: "a" } as never])],
      ['give {prefix: ""}', () => client.deleteRange({})],
      ['Cannot use "a" as a range', () => client.deleteRange("a" as never)],
      ["as a key", () => client.rename("a", undefined as never)],
      ["wanted a function", () => client.update("a", "b" as never)],
      ["wanted a function", () => client.updateBytes("a", "b" as never)],
      ["as timeoutMs", () => client.increment("a", 1, { timeoutMs: 0 })],
    ];
    for (const [message, call] of wrong) {
      const error = await (call() as Promise<unknown>).catch((reason: unknown) => reason);
      expect(error).toBeInstanceOf(TypeError);
      expect((error as Error).message).toContain(message);
    }
    expect(cluster.servers[0]!.requests).toEqual([]);
  }));

test("a large batch resolves with its revision, also when the reply to its first attempt was lost", () =>
  inCluster(async (client, cluster, state) => {
    const [server] = cluster.servers;
    let attempts = 0;
    server!.handle = (request) => {
      if (request.command !== undefined && ++attempts === 1) state.apply(request);
      else state.answer(request);
    };
    // The servers do not keep the results of so many operations.
    const changes = Array.from(
      { length: 2000 },
      (_, at): BatchChange => ({ type: "put", key: `k${at}`, value: "" }),
    );
    expect(await client.batch(changes)).toBe(2);
    expect([attempts, await client.count()]).toEqual([2, 2000]);
  }));
