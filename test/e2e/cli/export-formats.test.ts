import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { awkwardValues } from "../awkward-values.ts";

// Goal: `import` and other parsers read back what `export --format` writes. outside/shells.landing.test.ts tries the shells.

let cluster;
let client;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
  client = cluster.client({ timeoutMs: 30_000 });
});
afterAll(cleanUp);

const run = (line, stdin = "") => cluster.cli(line.split(" "), { cwd: cluster.directory, stdin });
const asKeys = Object.fromEntries(
  [...Object.values(awkwardValues), "<<", "dir/"].map((text) => [text, `${text}\0`]),
);

test.each(
  [
    ["a.env", awkwardValues],
    ["long.env", { A: `it's\r${"x".repeat(70_000)}` }],
    ["a.json", { ...awkwardValues, ...asKeys }, JSON.parse],
    ["a.yaml", { ...awkwardValues, ...asKeys }],
    ["other.yaml", awkwardValues, Bun.YAML.parse],
    ["bytes.yaml", { a: Uint8Array.of(0xff, 0) }],
  ].map(([file, values, parse]) => ({ file, values, parse })),
)("$file is read back equal", async ({ file, values, parse }) => {
  const puts = Object.entries(values).map(([key, value]) => ({ type: "put", key, value }));
  const revision = await client.namespace(`${file}/`).batch(puts);
  expect(
    await run(`export ${file} --prefix ${file}/ --strip-prefix --format ${file.split(".")[1]}`),
  ).toMatchObject({
    code: 0,
    stderr: file.endsWith(".env") ? expect.stringContaining("--format dotenv") : "",
  });
  const { stdout, stderr } = await run(`import ${file} --prefix ${file}/ --sync`);
  expect(stdout + stderr).toBe(
    `synced at revision ${revision}: 0 added, 0 changed, 0 deleted, ${puts.length} unchanged\n`,
  );
  if (parse) expect(parse(readFileSync(join(cluster.directory, file), "utf8"))).toEqual(values);
});

test("what a format cannot hold is refused by name, and nothing is written", async () => {
  await client.put("bad/A", "fine");
  for (const [format, name, value] of [
    ["env", "b;c", ""],
    ["env", "RANDOM", ""],
    ["env", "b", "\0"],
    ["json", "b", Uint8Array.of(0xff)],
    ["yaml", "b".repeat(1023), ""],
  ]) {
    await client.put(`bad/${name}`, value);
    for (const file of ["-", "refused"]) {
      const { code, stdout, stderr } = await run(
        `export ${file} --prefix bad/ --strip-prefix --format ${format}`,
      );
      expect([code, stdout, stderr]).toEqual([2, "", expect.stringContaining(`bad/${name.slice(0, 9)}`)]);
    }
    await client.delete(`bad/${name}`);
  }
  expect(existsSync(join(cluster.directory, "refused"))).toBe(false);
});

test("no keys are an empty object, and a time to live that is left out gives a warning", async () => {
  for (const format of ["json", "yaml"])
    expect(JSON.parse((await run(`export --prefix ttl --format ${format}`)).stdout)).toEqual({});
  await client.put("ttl", "1", { ttlMs: 3_600_000 });
  expect(await run("export --prefix ttl --format env")).toMatchObject({
    stdout: "ttl='1'\n",
    stderr: expect.stringContaining("TTL of 1 key"),
  });
});

test("a transaction refuses @file without quotes, and the name out.env gets a warning", async () => {
  expect((await run("txn", 'put at "@quoted"\nput at @file')).stderr).toMatch(/line 2: .*reads no file.*\n$/);
  expect((await run("txn", 'put at "@file"')).stderr).toBe("");
  expect((await run("export --prefix at out.env")).stderr).toContain("give --format env");
  expect(JSON.parse(readFileSync(join(cluster.directory, "out.env"), "utf8")).value).toBe("@file");
});
