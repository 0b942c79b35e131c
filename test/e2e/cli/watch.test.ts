import { afterAll, beforeAll, expect, test } from "bun:test";
import { open } from "node:fs/promises";
import { join } from "node:path";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Terminal } from "../terminal.ts";

// `kvraft watch` on real servers: its lines, its signals, --exec, and the prompt.

let cluster: Cluster;
let client: KVClient;

beforeAll(async () => {
  cluster = await Cluster.start();
  client = cluster.client({ timeoutMs: 30_000 });
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

const start = (...args: string[]) => startCommand("watch", ...args);

/** Starts a command, and collects its output while it runs. */
function startCommand(name: string, ...args: string[]) {
  const env = cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints });
  const child = track(
    Bun.spawn([binary, name, "--timeout=30s", ...args], { env, stdio: ["ignore", "pipe", "pipe"] }),
  );
  const output = { stdout: "", stderr: "" };
  const read = async (name: keyof typeof output) => {
    for await (const chunk of child[name]) output[name] += Buffer.from(chunk).toString();
  };
  const ended = Promise.all([child.exited, read("stdout"), read("stderr")]).then(([code]) => ({
    code,
    ...output,
  }));
  const see = (text: string) =>
    until(
      text,
      () => `${output.stdout}${output.stderr}`.includes(text),
      30_000,
      () => JSON.stringify(output),
    );
  return { child, ended, see };
}

test("watch prints a line for each event, as text or as JSON", async () => {
  const at = await client.put("a/1", "one\n");
  await client.delete("a/1");
  await client.put("a/2", "two", { ttlMs: 10 });
  const linesOf = async (...args: string[]) =>
    (await start(`--from=${at}`, ...args).ended).stdout.trimEnd().split("\n");
  expect(await linesOf("--prefix=a/", "--previous", "--limit=4")).toEqual([
    `${at}\tput\ta/1\t"one\\n"`,
    `${at + 1}\tdelete\ta/1\t\t"one\\n"`,
    `${at + 2}\tput\ta/2\ttwo`,
    `${at + 3}\texpired\ta/2\t\ttwo`,
  ]);
  const record = `"key":"a/1","value":"one\\n","created":${at},"modified":${at},"count":1`;
  expect(await linesOf("a/1", "--previous", "--limit=2", "-o", "json")).toEqual([
    `{${record},"type":"put","revision":${at}}`,
    `{"key":"a/1","type":"delete","revision":${at + 1},"previous":{${record}}}`,
  ]);
  const [expired] = await linesOf("--type=expired", "--previous", "--limit=1", "-o", "json");
  expect(JSON.parse(expired!)).toMatchObject({
    key: "a/2",
    type: "expired",
    previous: { expires: expect.any(String) },
  });
});

test("a key that does not fit into the environment of --exec does not end the watch", async () => {
  const at = await client.put(`long/${"\x01".repeat(40_000)}`, "first");
  await client.put("long/z", "second");
  const { code, stdout } = await start("--prefix=long/", `--from=${at}`, "--limit=2", "--exec", "cat").ended;
  expect([code, stdout.slice(-13)]).toEqual([0, "second\nsecond"]);
});

test("Ctrl-C ends a watch whose reader has stopped reading", async () => {
  const at = await client.put("unread", "x".repeat(2_000_000));
  const pipe = join(cluster.directory, "unread");
  await Bun.spawn(["mkfifo", pipe]).exited;
  await using reader = await open(pipe, "r+");
  const env = cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints });
  const child = track(
    Bun.spawn(["sh", "-c", `exec "$0" watch unread --timeout=30s --from=${at} > "$1"`, binary, pipe], {
      env,
    }),
  );
  await reader.read(new Uint8Array(1));
  child.kill("SIGINT");
  expect(await child.exited).toBe(0);
});

test("--exec runs a command for each event, with the value on stdin, and goes on after a failure", async () => {
  const at = await client.put("b/\0", "one");
  await client.delete("b/\0");
  const script = 'printf "%s\\n" "$KVRAFT_REVISION $KVRAFT_TYPE $KVRAFT_KEY <$(cat)> $0"; exit 7';
  const { stdout, stderr, code } = await start(
    `--from=${at}`,
    "--limit=2",
    "--exec",
    "sh",
    "-c",
    script,
    "--help",
  ).ended;
  expect(stdout.split("\n").filter((line) => !line.includes("\t"))).toEqual([
    `${at} put "b/\\x00" <one> --help`,
    `${at + 1} delete "b/\\x00" <> --help`,
    "",
  ]);
  expect([code, stderr]).toEqual([0, expect.stringContaining(`"sh" ended with status 7 for revision ${at}`)]);
});

test("a command that does not read a large value ends with the watch", async () => {
  const watch = start(
    `--from=${await client.put("c", "v".repeat(1 << 20))}`,
    "--exec",
    "sh",
    "-c",
    "echo runs >&2; exec sleep 600",
  );
  await watch.see("runs");
  watch.child.kill("SIGTERM");
  // The pipes end only when the command has ended, too.
  expect((await watch.ended).code).toBe(143);
});

test("each mistake ends watch with its status and its reason", async () => {
  const oldest = (await client.compact(await client.put("d", "1"))) + 1;
  await client.put("d", "2");
  await cluster.awaitEqual();
  const mistakes: [string[], number, string][] = [
    [["--from=2"], 4, `the oldest revision that can be watched is ${oldest}`],
    [["--from=0"], 2, "must be a whole number from 1"],
    [["--start=b", "--end=a"], 2, "wanted the lower key as --start"],
    [["--start=a", "--end=a"], 2, "The range is empty"],
    [["a", "--prefix=a"], 2, "a key and --prefix"],
    [["--type=put,del"], 2, '--type has "del"'],
    [["--exec"], 2, "--exec needs a value"],
    [["--exec", "echo hello"], 127, "write sh -c 'LINE'"],
    [[`--from=${oldest}`, "--exec", "--", "/etc/passwd"], 126, 'Cannot start "/etc/passwd"'],
    [["-e", "127.0.0.1:1", "--timeout=100ms", "--from=2"], 3, "Cannot watch"],
  ];
  for (const [args, code, text] of mistakes)
    expect(await start(...args).ended).toMatchObject({ code, stderr: expect.stringContaining(text) });
});

test("at the prompt, Ctrl-C ends the watch and not the prompt", async () => {
  const terminal = new Terminal(["repl", "--timeout=30s", "-e", cluster.endpoints], cluster.directory, {
    KVRAFT_HISTFILE: "",
  });
  await terminal.see(">> ");
  terminal.press("watch e\r");
  await terminal.see("Ctrl-C ends the watch");
  await terminal.see(`${await client.put("e", "seen")}\tput\te\tseen`);
  terminal.press("\x03");
  await terminal.see(">> ");
  terminal.press("list e\r");
  await terminal.see("seen");
  terminal.press("exit\r");
  expect(await terminal.ended()).toBe(0);
});

test("a watch from the future waits, outlasts kill -9 of all servers, and ends with 0 after Ctrl-C", async () => {
  const at = (await client.put("f", "old")) + 2;
  const watch = start("f", `--from=${at}`);
  await watch.see(`the watch waits for revision ${at}`);
  const onChange = start("f", "--on-change", "echo", "it runs");
  const observer = startCommand("elect", "--observe", "job");
  await Promise.all([onChange.see("it runs"), observer.see("no leader")]);
  for (const value of ["early", "first"]) await client.put("f", value);
  // The first run comes before the watch is open, so only the second shows that the command has started.
  await Promise.all([watch.see("first"), onChange.see("it runs\nit runs")]);
  for (const index of cluster.ports.keys()) await cluster.kill9(index);
  await watch.see("the watch looks for a server");
  // The first line has the cause of one connection's end. A later one has the present cause at all servers.
  for (const each of [watch, onChange, observer])
    await each.see(`looks for a server: Cannot reach ${cluster.endpoints.replaceAll(",", ", ")}: `);
  for (const index of cluster.ports.keys()) cluster.restart(index);
  await client.put("f", "second");
  await watch.see("second");
  for (const each of [watch, onChange, observer]) {
    await each.see("the watch goes on");
    each.child.kill("SIGINT");
  }
  expect(await watch.ended).toMatchObject({
    code: 0,
    stdout: `${at}\tput\tf\tfirst\n${at + 1}\tput\tf\tsecond\n`,
  });
});
