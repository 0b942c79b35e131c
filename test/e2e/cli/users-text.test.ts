import { afterAll, beforeAll, expect, test } from "bun:test";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { startWithHttp } from "../http-cluster.ts";

// Goal: text of users comes back as the same text, never as half a character, a control of the terminal, or code of a shell.

let cluster: Cluster;
let url: string;
beforeAll(async () => {
  cluster = new Cluster({ nodes: 1 });
  url = (await startWithHttp(cluster))[0]!;
});
afterAll(cleanUp);

/** Returns the words that a shell makes of a printed line. */
const wordsInShell = (line: string) =>
  `${Bun.spawnSync(["sh", "-c", `printf '%s\\n' ${line}`], { cwd: temporaryDirectory() }).stdout}`
    .split("\n")
    .slice(0, -1);

test("a printed command gives a shell the user's own words", async () => {
  const path = "my $HOME's.yml";
  const flags = ["--servers", "[::1]:5001", "--me", "0", "--yes"];
  const { stdout, stderr } = await kvraft(["init", path, ...flags], { cwd: temporaryDirectory() });
  expect(wordsInShell(/kvraft server (.*)/.exec(stdout + stderr)![1]!)).toEqual([path]);
  expect(stdout + stderr).toContain("-e '[::1]:5001'");
  const put = await cluster.cli(["put", "a", "@$HOME"]);
  expect(wordsInShell(/--value (.*) to store/.exec(put.stderr)![1]!)).toEqual(["@$HOME"]);
});

test("the permissions that role show prints can be revoked in a shell and at the prompt", async () => {
  const client = cluster.client();
  await client.roles.add("r");
  const env = cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints });
  for (const command of [["sh"], [binary, "repl"]]) {
    for (const keys of [{ key: "-x" }, { prefix: "a$b c" }, { key: "a;b*" }, { start: "-a", end: "z" }])
      await client.roles.grant("r", "read", keys);
    const { stdout } = await cluster.cli(["role", "show", "r"]);
    const script = stdout.replaceAll(/^(?=.)/gm, `${command[0] === "sh" ? binary : ""} role revoke r `);
    await Bun.spawn(command, { env, stdin: Buffer.from(script), stdout: "ignore" }).exited;
    expect((await client.roles.show("r"))!.permissions).toEqual([]);
  }
});

test("names with joiners are listed as they are", async () => {
  const name = "می\u200cخواهم 👩\u200d💻";
  const client = cluster.client();
  await client.users.add(name, null);
  expect((await client.users.show(name))?.name).toBe(name);
  expect((await cluster.cli(["user", "list"])).stdout).toBe(`${name}\t-\n`);
  expect((await cluster.cli(["user", "add", name, "--no-password"])).stderr).toContain(name);
});

test("a message cuts a long text between characters", async () => {
  const text = `a${"😀".repeat(40)}`;
  const path = `${temporaryDirectory()}/client.yml`;
  await Bun.write(path, `${text}: 1\nconstructor: 1`);
  for (const { stderr } of [
    await cluster.cli(["get", "--hex", text]),
    await cluster.cli(["import", "-"], { stdin: text }),
    await cluster.cli(["txn"], { stdin: `{${text}}` }),
    await kvraft(["get", "a", "-c", path]),
  ]) {
    expect(stderr).toContain("😀…");
    expect(stderr).not.toContain("native code");
  }
});

test("a message has no character that controls the terminal", async () => {
  const name = "a\x1b[2J\u009b\u202eb";
  for (const args of [
    ["server", name],
    ["doctor", name],
    ["snapshot", "inspect", name],
    ["get", `--${name}`],
  ]) {
    const { stderr } = await kvraft(args, { cwd: temporaryDirectory() });
    expect(stderr).toMatch(/a\\u001b\[2J(\\u009b|\?)\\u202eb/);
  }
});

test("an HTTP error quotes UTF-8 as text", async () => {
  const answer = await (await fetch(`${url}/v1/kv?limit=größe😀`)).text();
  expect(answer).toContain("größe😀");
});
