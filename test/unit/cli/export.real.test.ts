import { afterAll, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { constants, gzipSync } from "node:zlib";
import { KVError } from "../../../src/client/kv-error.ts";
import { fromUtf8, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

let directory = mkdtempSync(join(tmpdir(), "kvraft-export-"));
beforeEach(() => {
  rmSync(directory, { recursive: true, force: true });
  directory = mkdtempSync(join(tmpdir(), "kvraft-export-"));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const records = [
  [toUtf8("a"), toUtf8('"quoted"\n\u2028')],
  [toUtf8("grüße"), Uint8Array.of(0, 0xff, 0x0a)],
  [Uint8Array.of(0xff, 0x0a), toUtf8("")],
  [toUtf8(""), toUtf8("x".repeat(200_000))],
] as const;

async function filled(): Promise<World> {
  const world = new World();
  for (const [key, value] of records) await world.client.put(key, value);
  return world;
}

const contentOf = (world: World) =>
  [...world.client.records].map(([key, { value }]) => [key, value]).sort(([a], [b]) => (a! < b! ? -1 : 1));

describe("export", () => {
  for (const flags of [[], ["--hex"], ["--base64"]])
    test(`and import keep any bytes ${flags}`, async () => {
      const [from, to] = [await filled(), new World()];
      expect((await from.run("export", ...flags)).status).toBe(0);
      await from.run("export", ...flags, join(directory, "all"));
      to.input = [new Uint8Array(readFileSync(join(directory, "all")))];
      expect(await to.run("import", "-")).toEqual({ status: 0, out: "imported 4 keys\n", err: "" });
      expect(contentOf(to)).toEqual(contentOf(from));
    });

  test("writes a new file, and says how many keys it has", async () => {
    const world = await filled();
    const path = join(directory, "all");
    expect(await world.run("export", path)).toEqual({ status: 0, out: "exported 4 keys\n", err: "" });
    const { out } = await world.run("export");
    expect(readFileSync(path, "utf8")).toBe(out);
    expect(out).toContain('{"key":"a","value":"\\"quoted\\"\\n\u2028","created":1,"modified":1,"count":1}\n');
    expect((await world.run("export", "--prefix", "a", "-o", "json", join(directory, "part"))).out).toBe(
      `{"file":"${join(directory, "part")}","exported":1}\n`,
    );
    expect(readdirSync(directory).sort()).toEqual(["all", "part"]);
  });

  test("overwrites no file, and leaves no part of one", async () => {
    const world = await filled();
    const path = join(directory, "all");
    writeFileSync(path, "precious");
    expect(await world.run("export", path)).toEqual({
      status: 2,
      out: "",
      err: `kvraft: Cannot write "${path}": the file exists, and is not overwritten; choose another name\n`,
    });
    expect(readFileSync(path, "utf8")).toBe("precious");
    expect((await world.run("export", join(directory, "no/all"))).status).toBe(2);
    const scan = world.client.scan.bind(world.client);
    world.client.scan = ((options: object) =>
      (async function* () {
        yield* scan({ ...options, limit: 2 });
        throw new KVError("not-done", "Deadline", "no answer");
      })()) as never;
    expect(await world.run("export", join(directory, "new"))).toMatchObject({ status: 3, out: "" });
    expect(readdirSync(directory)).toEqual(["all"]);
  });

  test("that Ctrl-C ends leaves no file", async () => {
    const world = await filled();
    const isReading = Promise.withResolvers<void>();
    const scan = world.client.scan.bind(world.client);
    world.client.scan = ((options: object) =>
      (async function* () {
        yield* scan(options);
        isReading.resolve();
        await new Promise(() => {});
      })()) as never;
    const outcome = world.run("export", join(directory, "all"));
    await isReading.promise;
    expect(readdirSync(directory)).toHaveLength(1);
    world.interrupt!(143);
    expect(await outcome).toEqual({ status: 143, out: "", err: "kvraft: interrupted\n" });
    expect(readdirSync(directory)).toEqual([]);
  });
});

describe("import", () => {
  const lines = (from: number, to: number) =>
    Array.from({ length: to - from + 1 }, (_, at) => `{"key":"${from + at}","value":"v"}\n`).join("");

  test("reads a file, and can be repeated", async () => {
    const world = new World();
    world.files.set("all", toUtf8(`${lines(1, 2000)}\n`));
    for (let round = 0; round < 2; round++)
      expect(await world.run("import", "all", "-o", "json")).toEqual({
        status: 0,
        out: '{"imported":2000}\n',
        err: "",
      });
    expect(world.client.records.size).toBe(2000);
    expect((await world.run("import", "no")).err).toBe('kvraft: Cannot read "no": there is no such file\n');
  });

  test("skips a byte order mark at the start of the file", async () => {
    const world = new World();
    world.files.set("all", toUtf8(`\ufeff${lines(1, 3)}`));
    expect(await world.run("import", "all")).toEqual({ status: 0, out: "imported 3 keys\n", err: "" });
  });

  const damage: [line: string, problem: string][] = [
    [
      '{"key":"a","value":"1"',
      'found "{\\"key\\":\\"a\\",\\"value\\":\\"1\\"", wanted one JSON object such as',
    ],
    ["a\t1", 'found "a\\t1", wanted one JSON object'],
    ["[1]", 'found "[1]", wanted one JSON object'],
    ['{"key":"a"}', 'found no field "value", wanted'],
    ['{"value":"a"}', 'found no field "key", wanted'],
    ['{"key":"a","valueHex":1}', '"valueHex" is not a text'],
    ['{"key":"\\ud800","value":""}', '"key" is not a text'],
    ['{"key":"a","value":"1","valueHex":"32"}', 'found "value" and "valueHex"; give only one of them'],
    ['{"key":"a","valueBase64":"A"}', 'Cannot read the value "A": wanted base64 digits'],
  ];
  for (const [line, problem] of damage)
    test(`names a corrupt line, and stores the lines before it only from a pipe: ${line}`, async () => {
      const world = new World();
      world.files.set("all", toUtf8(`${lines(1, 1234)}${line}\n${lines(1236, 1300)}`));
      expect([(await world.run("import", "all")).status, world.client.records.size]).toEqual([2, 0]);
      world.input = [world.files.get("all")];
      const { status, out, err } = await world.run("import", "-");
      expect([status, out]).toEqual([2, ""]);
      expect(err).toStartWith(`kvraft: Cannot import line 1235: ${problem}`);
      expect(err).toEndWith("\nkvraft: the lines before line 1235 are stored; continue with --from 1235\n");
      expect(world.client.records.size).toBe(1234);
      expect((await world.run("import", "all", "--from", "1236")).out).toBe("imported 65 keys\n");
    });

  test("that the servers end early names the line from which it continues", async () => {
    const world = new World();
    world.files.set("all", toUtf8(lines(1, 5000)));
    const batch = world.client.batch.bind(world.client);
    let left = 3;
    world.client.batch = (changes) =>
      left-- > 0 ? batch(changes) : Promise.reject(new KVError("not-done", "Deadline", "no leader"));
    const { status, out, err } = await world.run("import", "all");
    expect([status, out]).toEqual([5, ""]);
    expect(err).toBe(
      "kvraft: no leader\nkvraft: the lines before line 1501 are stored; continue with --from 1501\n",
    );
    expect(world.client.records.size).toBe(1500);
    expect(await world.run("import", "all")).toMatchObject({
      status: 3,
      err: expect.stringContaining("no leader"),
    });
    world.client.batch = batch;
    expect((await world.run("import", "all", "--from", "1501")).out).toBe("imported 3500 keys\n");
    expect(world.client.records.size).toBe(5000);
  });

  test("bounds the bytes in flight, and gives a large record more time", async () => {
    const world = new World();
    const large = "x".repeat(3_000_000);
    const values = [..."abcdefgh"].flatMap((name) => [large, name, "y".repeat(300_000)]);
    world.files.set(
      "all",
      toUtf8(values.map((value, key) => `${JSON.stringify({ key: `${key}`, value })}\n`).join("")),
    );
    const batch = world.client.batch.bind(world.client);
    let [inFlight, inFlightMax] = [0, 0];
    world.client.batch = async (given, options) => {
      const changes = [...given];
      const sizes = changes.map((change) =>
        change.type === "put" ? (change.value as Uint8Array).length : 0,
      );
      const bytes = sizes.reduce((sum, size) => sum + size, 0);
      expect(changes.length === 1 || bytes <= 1024 * 1024).toBe(true);
      expect(options!.timeoutMs!).toBeGreaterThan(5_000 + bytes / 2048);
      inFlight += bytes;
      inFlightMax = Math.max(inFlightMax, inFlight);
      await Bun.sleep(2);
      inFlight -= bytes;
      return batch(changes);
    };
    expect(await world.run("import", "all")).toEqual({ status: 0, out: "imported 24 keys\n", err: "" });
    expect(inFlightMax).toBeLessThan(large.length + 2 * 1024 * 1024);
  });

  test("names the line of a value that the servers refuse, after it has stored the lines before it", async () => {
    const world = new World();
    world.files.set(
      "all",
      toUtf8(`${lines(1, 1233)}\n{"key":"long","value":"too long"}\n${lines(1236, 3000)}`),
    );
    const batch = world.client.batch.bind(world.client);
    world.client.batch = async (given) => {
      const changes = [...given];
      if (changes.some(({ key }) => fromUtf8(key as Uint8Array) === "long"))
        throw new KVError("refused", "ErrTooLarge", "The value has 8 bytes, at most 7 are allowed");
      return batch(changes);
    };
    expect(await world.run("import", "all")).toEqual({
      status: 4,
      out: "",
      err:
        "kvraft: Cannot import line 1235: The value has 8 bytes, at most 7 are allowed\n" +
        "kvraft: the lines before line 1235 are stored; continue with --from 1235\n",
    });
    expect(world.client.records.has(toHex(toUtf8("1233")))).toBe(true);
  });

  test("that Ctrl-C ends names the line from which it continues", async () => {
    const world = new World();
    const isStored = Promise.withResolvers<void>();
    const batch = world.client.batch.bind(world.client);
    world.client.batch = async (changes) => {
      const revision = await batch(changes);
      isStored.resolve();
      return revision;
    };
    // The input never ends.
    world.stdin.chunks = async function* () {
      yield toUtf8(lines(1, 700));
      await new Promise(() => {});
    };
    const outcome = world.run("import", "-");
    await isStored.promise;
    world.interrupt!(130);
    expect(await outcome).toEqual({
      status: 130,
      out: "",
      err: "kvraft: interrupted\nkvraft: the lines before line 501 are stored; continue with --from 501\n",
    });
    expect(world.interrupt).toBeUndefined();
  });

  test.each([
    ["an empty line", (text) => toUtf8(`\n${text}`)],
    ["blank lines with CRLF", (text) => toUtf8(` \n\n${text}`.replaceAll("\n", "\r\n"))],
    ["a byte order mark", (text) => toUtf8(`\ufeff${text}`)],
    ["the mark of UTF-16", (text) => Buffer.from(`\ufeff${text}`, "utf16le")],
    ["the header of gzip", (text) => gzipSync(text, { finishFlush: constants.Z_SYNC_FLUSH })],
  ])("stores the lines of an open pipe that begins with %s", async (_, encode) => {
    const world = new World();
    const isStored = Promise.withResolvers<void>();
    const batch = world.client.batch.bind(world.client);
    world.client.batch = (changes) => batch(changes).finally(isStored.resolve);
    world.stdin.chunks = async function* () {
      const bytes = encode(lines(1, 700));
      yield* [bytes.subarray(0, 1), bytes.subarray(1, 30), bytes.subarray(30)];
      await new Promise(() => {});
    };
    const outcome = world.run("import", "-");
    await isStored.promise;
    world.interrupt!(130);
    expect((await outcome).status).toBe(130);
    expect(world.client.records.size).toBe(500);
  });

  test("refuses a first line that the file does not have", async () => {
    const world = new World();
    world.files.set("all", toUtf8(lines(1, 3)));
    expect(await world.run("import", "all", "--from", "5")).toMatchObject({
      status: 2,
      err: "kvraft: --from is 5, but there are only 3 lines\n",
    });
    expect((await world.run("import", "all", "--from", "3")).out).toBe("imported 1 key\n");
    expect((await world.run("import", "all", "--from", "4")).out).toBe("imported 0 keys\n");
    expect((await world.run("import", "all", "--from", "0")).status).toBe(2);
  });
});
