import { afterAll, beforeAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { Terminal } from "../terminal.ts";

let cluster;
let client;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
  client = cluster.client({ timeoutMs: 30_000 });
});
afterAll(cleanUp);

/** Returns an environment whose editor runs these lines of the shell. */
function withEditor(lines) {
  const script = join(temporaryDirectory(), "my editor");
  writeFileSync(script, lines);
  return {
    EDITOR: `sh '${script}'`,
    TMPDIR: temporaryDirectory(),
    KVRAFT_ENDPOINTS: cluster.endpoints,
    KVRAFT_HISTFILE: "",
  };
}
const edit = (key, env, ...flags) => cluster.cli(["edit", key, ...flags], { env });
const keptText = (stderr) => readFileSync(/kept in (.*)/.exec(stderr)[1], "utf8");
/** Like a real editor, it reads the terminal, and survives Ctrl-C. */
const typed = `trap '' INT; printf 'text: '; read -r line; echo "$line" > "$1"`;

test("the file is private and goes afterwards, and the key keeps lease and time to live", async () => {
  const key = "../$(touch x); a.yaml";
  const lease = await client.lease({ ttlMs: 600_000 });
  await client.put(key, "old", { lease, ttlMs: 600_000 });
  const { expires } = await client.getRecord(key);
  const env = withEditor(
    `stat -c %a "$1" "$(dirname "$1")"; basename "$1"; printf '\\357\\273\\277new\\r\\n' > "$1"`,
  );
  expect(await edit(key, env)).toMatchObject({ code: 0, stdout: "600\n700\nvalue.yaml\nOK\n", stderr: "" });
  expect(await client.getRecord(key)).toMatchObject({ valueText: "new", lease: lease.id, expires });
  expect(readdirSync(env.TMPDIR)).toEqual([]);
});

test("a final line break stays as the value had it, a missing key is created, and bytes need digits", async () => {
  await client.put("lines", "a\n");
  const env = withEditor('echo 62 > "$1"');
  for (const key of ["lines", "missing"]) await edit(key, env);
  expect([await client.get("lines"), await client.get("missing")]).toEqual(["62\n", "62"]);
  expect((await edit("missing", env)).stdout).toBe("not changed\n");
  expect((await edit("missing", { ...env, VISUAL: "false" })).code).toBe(1);
  await client.put("b", Uint8Array.of(0xff));
  expect(await edit("b", env)).toMatchObject({ code: 2, stderr: expect.stringContaining("--hex") });
  await edit("62", env, "--hex");
  expect(await client.get("b")).toBe("b");
});

test("nobody's change is overwritten, and the text is kept after each kind of failure", async () => {
  for (const [meanwhile, code, stored] of [
    [`${binary} put k other`, 1, "other"],
    [`${binary} delete k`, 1, undefined],
    ["exit 3", 1, "old"],
    [`head -c 30000000 /dev/zero >> "$1"`, 4, "old"],
  ]) {
    await client.put("k", "old");
    const result = await edit("k", withEditor(`echo mine > "$1"; ${meanwhile}`));
    expect([result.code, keptText(result.stderr).slice(0, 4), await client.get("k")]).toEqual([
      code,
      "mine",
      stored,
    ]);
  }
  expect((await edit("k", withEditor(`echo mine > "$1"; ${binary} expire k 1h`))).code).toBe(0);
  expect((await client.getRecord("k")).expires).toBeNumber();
  expect([(await edit("k", withEditor(': > "$1"'))).code, await client.get("k")]).toEqual([1, "mine"]);
  await client.put("k", "{}");
  const env = withEditor('echo { > "$1"');
  expect(keptText((await edit("k", env)).stderr)).toBe("{\n");
  expect([(await edit("k", env, "--yes")).code, await client.get("k")]).toEqual([0, "{"]);
});

test("at a terminal, invalid JSON can be edited again, and Ctrl-C belongs to the editor", async () => {
  await client.put("json", "{}");
  const terminal = new Terminal(["edit", "json"], cluster.directory, withEditor(typed));
  for (const [shown, keys] of [
    ["text: ", "\x03"],
    ["^C", "{\n"],
    ["[y/e/N]", "e\r"],
    ["text: ", "[1]\n"],
  ]) {
    await terminal.see(shown);
    terminal.press(keys);
  }
  expect([await terminal.ended(), await client.get("json")]).toEqual([0, "[1]"]);
});

test("at the prompt, the editor gets the keys, and the prompt goes on afterwards", async () => {
  await client.put("json", "{}");
  const terminal = new Terminal(["repl"], cluster.directory, withEditor(typed));
  for (const [shown, keys] of [
    [">> ", "edit json\r"],
    ["text: ", "\x03"],
    ["^C", "broken\n"],
    ["[y/e/N]", "y\r"],
    ["OK", "get json\r"],
    ["broken", "exit\r"],
  ]) {
    await terminal.see(shown);
    terminal.press(keys);
  }
  expect([await terminal.ended(), await client.get("json")]).toEqual([0, "broken"]);
});
