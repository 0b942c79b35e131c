// Commands that stay open while servers come and go: `get --wait` and the REPL.
import { afterAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { hangMs, until } from "../../support/wait.ts";
import { Terminal } from "../terminal.ts";

afterAll(cleanUp);

const watchesOf = async (client) => (await client.status())[0].watches;

test("get --wait outlasts a late server, and prints a value that exists only for a moment", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  for (const more of [[], ["--default", "1"]])
    expect(await cluster.cli(["get", "ready", "--wait", "100ms", ...more])).toMatchObject({
      code: 3,
      stdout: "",
    });
  const waiting = cluster.cli(["get", "ready", "--wait", "1h", "--timeout", "200ms"]);
  await cluster.cli(["get", "ready", "--timeout", "1s"]);
  cluster.servers[0].start();
  const client = cluster.client({ timeoutMs: hangMs });
  await until("the command watches", async () => (await watchesOf(client)) === 1);
  await Promise.all([client.put("ready/other", "no"), client.put("ready", "yes"), client.delete("ready")]);
  expect(await waiting).toMatchObject({ code: 0, stdout: "yes\n", stderr: "" });
});

test("get --wait prints a key that exists, and tells a missing key from an outage at the end", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: hangMs });
  const revision = await client.put("a", "1");
  const get = (line) => cluster.cli(["get", ...line.split(" ")]);
  expect(JSON.parse((await get("a --wait 99d --json")).stdout)).toMatchObject({
    value: "1",
    modified: revision,
  });
  expect(await get("b --wait 200ms")).toMatchObject({ code: 1, stdout: "", stderr: "key not found\n" });
  expect(await get("b --wait 200ms --default 2")).toMatchObject({ code: 0, stdout: "2\n" });
  const waiting = get("b --wait 3s --default 2");
  await until("the command watches", async () => (await watchesOf(client)) === 1);
  await cluster.servers[0].kill9();
  expect(await waiting).toMatchObject({ code: 3, stdout: "" });
});

test("an open REPL says that its database was made anew", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const prompt = new Terminal(["-e", cluster.endpoints, "repl"], cluster.directory, { KVRAFT_HISTFILE: "" });
  await prompt.see("(leader) >> ");
  await cluster.servers[0].kill9();
  rmSync(cluster.dataDir(0), { recursive: true });
  cluster.servers[0].start();
  await prompt.see("(another cluster) >> ");
  prompt.press("put a 1\r");
  await prompt.see("Cannot run put, and nothing was changed: the servers belong to another cluster");
  expect(prompt.shown).not.toContain("check the addresses");
  prompt.press("exit\r");
  expect(await prompt.ended()).toBe(0);
});
