import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Terminal } from "../terminal.ts";

afterAll(cleanUp);

test("a typed password gets neither onto the screen, nor into the history or a log", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 20_000 });
  await client.users.add("root", "hidden é");
  await client.users.grant("root", "admin");
  await client.auth.enable();
  const history = join(cluster.directory, "history");
  const flags = ["-e", cluster.address(0), "--timeout", "20s"];
  const terminal = new Terminal(["repl", ...flags, "--user", "root"], cluster.directory, {
    KVRAFT_HISTFILE: history,
  });
  const dialogue = [
    ["Password of root: ", "wrong\x15hidden éé\x7f\r"],
    ["> ", "user add bob\r"],
    ["New password of bob: ", "hidden\x03"],
    ["> ", "user add bob\r"],
    ["New password of bob: ", "hidden 2\r"],
    ["Type it again: ", "hidden 2\r"],
    ["OK", "exit\r"],
  ] as const;
  for (const [shown, keys] of dialogue) {
    await terminal.see(shown);
    terminal.press(keys);
  }
  expect(await terminal.ended()).toBe(0);
  const single = new Terminal(["auth", "status", ...flags, "--user", "bob"], cluster.directory);
  await single.see("Password of bob: ");
  single.press("hidden 2\r");
  await single.see("logged in as bob");
  expect(await single.ended()).toBe(0);
  for (const text of [terminal.shown, single.shown, readFileSync(history, "utf8"), cluster.servers[0]!.log])
    expect(text).not.toContain("hidden");
});

test("a watch and an election read the file of the password again, and go on", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 20_000, user: "root", password: "old" });
  await client.users.add("root", "old");
  await client.users.grant("root", "admin");
  await client.auth.enable();
  const path = join(cluster.directory, "password");
  writeFileSync(path, "old\n");
  const [watch, elect] = [
    ["watch", "key", "--from", "1"],
    ["elect", "chief", "me", "--ttl", "3s", "--", "sleep", "50"],
  ].map(
    (args) =>
      new Terminal(["-e", cluster.address(0), "--user", "root", ...args], cluster.directory, {
        KVRAFT_PASSWORD_FILE: path,
      }),
  );
  await client.put("key", "before");
  await watch!.see("before");
  await until("there is a chief", async () => (await client.count({ prefix: "chief/" })) === 1);
  writeFileSync(path, "new\n");
  await client.users.setPassword("root", "new");
  await Bun.sleep(4000);
  await client.put("key", "after");
  await watch!.see("after");
  expect(await client.count({ prefix: "chief/" })).toBe(1);
  for (const terminal of [watch!, elect!]) terminal.press("\x03");
});
