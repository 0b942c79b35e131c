import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "kvraft";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { atEnd, cleanUp, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Terminal } from "../terminal.ts";

// Goal: `kvraft lock` and `kvraft elect` run a command only while they hold the lock, whatever happens to the processes.

let cluster: Cluster;
let client: KVClient;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
  client = cluster.client({ timeoutMs: 20_000 });
});
afterAll(cleanUp);

/** Starts the binary. `ended` resolves when it and all processes that share its stdout are gone. */
function startUnder(wrapper: readonly string[], ...args: string[]) {
  const env = cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints, kvraft: binary });
  const child = track(
    Bun.spawn([...wrapper, binary, ...args], { env, stdin: "pipe", stdout: "pipe", stderr: "pipe" }),
  );
  let stdout = "";
  const ended = (async () => {
    for await (const chunk of child.stdout) stdout += Buffer.from(chunk);
    return { stdout, stderr: await child.stderr.text(), code: await child.exited };
  })();
  return {
    child,
    ended,
    printed: (text: string) => until(`the output ${text}`, () => stdout.includes(text)),
  };
}

const start = (...args: string[]) => startUnder([], ...args);

const queued = (name: string, count: number) =>
  until(`${count} keys of ${name}`, async () => (await client.count({ prefix: `${name}/` })) === count);

test("commands under one lock run one after the other, with rising fencing tokens", async () => {
  const file = join(cluster.directory, "fences");
  const script = `echo $KVRAFT_FENCE >> ${file}; sleep 0.05; echo $KVRAFT_FENCE >> ${file}`;
  await Promise.all([1, 2, 3, 4].map(() => start("lock", "turns", "--", "sh", "-c", script).ended));
  const fences = readFileSync(file, "utf8").trim().split("\n").map(Number);
  expect([new Set(fences).size, fences]).toEqual([4, fences.toSorted((a, b) => a - b)]);
});

test("the command gets stdin and its own flags, and its exit status is returned", async () => {
  const run = (script: string) =>
    cluster.cli(["lock", "status", "--", "sh", "-c", script, "--help"], { stdin: "in" });
  expect(await run("cat; echo $0; exit 42")).toMatchObject({ code: 42, stdout: "in--help\n", stderr: "" });
  expect((await run("kill -9 $$")).code).toBe(137);
});

test("a command that cannot start ends with 126 or 127, and the lock is released", async () => {
  const file = join(cluster.directory, "not-executable");
  writeFileSync(file, "");
  for (const [command, code] of [
    ["no-such-program", 127],
    [file, 126],
    [cluster.directory, 126],
  ] as const)
    expect(await start("lock", "start", "--", command).ended).toMatchObject({
      code,
      stderr: expect.stringContaining(`Cannot start "${command}"`),
    });
  expect(await client.count({ prefix: "start/" })).toBe(0);
});

test("--wait and Ctrl-C end the wait, leave the queue, and run nothing", async () => {
  await using _ = await client.lock("taken");
  for (const wait of ["0", "50ms"])
    expect(await start("lock", "taken", "--wait", wait, "--", "echo").ended).toEqual({
      code: 1,
      stdout: "",
      stderr: expect.stringContaining("another client holds it"),
    });
  const waiter = start("lock", "taken", "--ttl", "1h", "--", "echo");
  await queued("taken", 2);
  waiter.child.kill("SIGINT");
  expect(await waiter.ended).toMatchObject({ code: 130, stdout: "" });
  await queued("taken", 1);
});

test("after a revocation the command gets SIGTERM, and a child that ignores it gets SIGKILL", async () => {
  const script =
    "trap 'echo stopping; exit' TERM; (trap '' TERM; echo running; sleep 30; echo survived) & wait";
  const holder = start("lock", "revoked", "--", "sh", "-c", script);
  await holder.printed("running");
  await client.leases.revoke((await client.leaderOf("revoked"))!.lease!);
  expect(await holder.ended).toEqual({
    code: 5,
    stdout: "running\nstopping\n",
    stderr: expect.stringContaining("The lock was lost"),
  });
});

test("SIGTERM is passed on, and the lock is held until the command has ended", async () => {
  const script = "trap 'echo stopping; read line; exit 7' TERM; (echo running; exec sleep 30) & wait";
  const holder = start("lock", "term", "--", "sh", "-c", script);
  await holder.printed("running");
  holder.child.kill("SIGTERM");
  await holder.printed("stopping");
  expect(await client.leaderOf("term")).toBeDefined();
  await holder.child.stdin.end();
  expect((await holder.ended).code).toBe(7);
  expect(await client.leaderOf("term")).toBeUndefined();
});

/** Writes its process id into a file, and then works for a minute whatever signal it gets. */
const worker = `sh -c 'trap "" INT TERM HUP; echo $$ >$0; echo running; exec sleep 600 >/dev/null 2>&1'`;

/** Whether the worker that wrote this file runs. It is killed at the end in any case. */
function workerOf(file: string): () => boolean {
  const id = Number(readFileSync(file, "utf8"));
  const runs = () =>
    /\(sleep\) [^Z]|\(sh\) [^Z]/.test(`${Bun.spawnSync(["cat", `/proc/${id}/stat`]).stdout}`);
  atEnd(() => runs() && process.kill(id, "SIGKILL"));
  return runs;
}

const places = [
  ["in its group", "WORKER; echo done"],
  ["under timeout", "timeout 1000 WORKER; echo done"],
  ["in another group, orphaned and without environment", "(env -i timeout 1000 WORKER &); sleep 600"],
  ["as a daemon", "(setsid WORKER &); sleep 600"],
  ["in another session without environment", "env -i setsid WORKER; echo done"],
] as const;

async function startWorker(script: string, ...args: string[]) {
  const file = join(cluster.directory, crypto.randomUUID());
  const holder = start(
    ...args,
    "sh",
    "-c",
    script.replace("WORKER", () => `${worker} ${file}`),
  );
  await holder.printed("running");
  return { holder, runs: workerOf(file) };
}

test.concurrent.each(places)(
  "after SIGTERM, a worker %s has ended before the next holder gets the lock",
  async (name, script) => {
    const { holder, runs } = await startWorker(script, "lock", name, "--");
    holder.child.kill("SIGTERM");
    await using _ = await client.lock(name);
    expect([runs(), await holder.child.exited]).toEqual([false, 143]);
  },
);

test.each(places)("after the loss of the lock, a worker %s has ended before kvraft", async (name, script) => {
  const { holder, runs } = await startWorker(script, "elect", `lost ${name}`, "me", "--ttl", "5s", "--");
  await client.leases.revoke((await client.leaderOf(`lost ${name}`))!.lease!);
  expect([await holder.child.exited, runs()]).toEqual([5, false]);
});

test.each(places.slice(0, 4))("after kill -9 of kvraft, a worker %s is killed", async (name, script) => {
  const { holder, runs } = await startWorker(
    `trap 'echo ready' WINCH; (${script}) & wait; wait`,
    "lock",
    `nine ${name}`,
    "--",
  );
  holder.child.kill("SIGWINCH");
  await holder.printed("ready");
  holder.child.kill("SIGKILL");
  await until("the worker has ended", () => !runs());
});

test("a worker finishes its clean-up under the lock, after Ctrl-C or a signal from elsewhere", async () => {
  const work =
    "trap 'sleep 0.3; $kvraft get $KVRAFT_KEY >/dev/null && echo held; exit' TERM; echo running; sleep 30 & wait";
  for (const isCtrlC of [true, false]) {
    const holder = start("lock", "clean-up", "--", "sh", "-c", `(${work}) & read line; kill -9 $$`);
    await holder.printed("running");
    if (isCtrlC) holder.child.kill("SIGINT");
    else await holder.child.stdin.end();
    expect(await holder.ended).toMatchObject({
      code: isCtrlC ? 130 : 137,
      stdout: expect.stringContaining("held"),
    });
  }
});

test("a command that ends by itself releases the lock, and its background process goes on", async () => {
  const { holder, runs } = await startWorker("WORKER & read line; exit 0", "lock", "itself", "--");
  await holder.child.stdin.end();
  expect([await holder.child.exited, await client.leaderOf("itself"), runs()]).toEqual([0, undefined, true]);
});

test("SIGTERM to watch --exec stops all that the running command has started", async () => {
  const from = `${await client.put("exec", "1")}`;
  const { holder, runs } = await startWorker("WORKER; echo done", "watch", "exec", "--from", from, "--exec");
  holder.child.kill("SIGTERM");
  expect([await holder.child.exited, runs()]).toEqual([143, false]);
});

test("under nohup, SIGHUP does not end the command", async () => {
  const holder = startUnder(["nohup"], "lock", "nohup", "--", "sh", "-c", "echo running; exec sleep 30");
  await holder.printed("running");
  holder.child.kill("SIGHUP");
  holder.child.kill("SIGTERM");
  expect((await holder.ended).code).toBe(143);
});

test("kill -9 of kvraft lock also ends its command", async () => {
  const script = "trap 'echo ready' WINCH; echo running; sleep 30 & wait; wait; echo survived";
  const holder = start("lock", "killed", "--", "sh", "-c", script);
  await holder.printed("running");
  // When kvraft passes a signal on, it has finished the start of the command.
  holder.child.kill("SIGWINCH");
  await holder.printed("ready");
  holder.child.kill("SIGKILL");
  expect((await holder.ended).stdout).toBe("running\nready\n");
});

test("a holder that stands still loses the lock, and its fencing token stops its write", async () => {
  const write = `printf 'if created %s = %s\\nput guarded 1\\n' $KVRAFT_KEY $KVRAFT_FENCE | $kvraft txn`;
  const holder = start(
    "lock",
    "paused",
    "--ttl",
    "2s",
    "--",
    "sh",
    "-c",
    `echo running; read line; ${write}; echo status $?`,
  );
  await holder.printed("running");
  holder.child.kill("SIGSTOP");
  expect(await start("lock", "paused", "--", "sh", "-c", write).ended).toEqual({
    code: 0,
    stdout: "OK\n",
    stderr: "",
  });
  await holder.child.stdin.end();
  await holder.printed("status");
  holder.child.kill("SIGCONT");
  expect(await holder.ended).toMatchObject({ code: 5, stdout: "running\nstatus 1\n" });
});

test("elect --observe prints each leader, and Ctrl-C ends it with 0", async () => {
  const observer = start("elect", "--observe", "chief");
  const alice = start("elect", "chief", "alice", "--", "cat");
  await observer.printed("alice");
  const bob = start("elect", "chief", "bob", "--", "true");
  await alice.child.stdin.end();
  expect([(await alice.ended).code, (await bob.ended).code]).toEqual([0, 0]);
  await observer.printed("bob");
  observer.child.kill("SIGINT");
  expect(await observer.ended).toMatchObject({ code: 0, stdout: "alice\nbob\n" });
});

test("lease renew --keep-alive goes on until the lease is revoked", async () => {
  const lease = await client.lease({ ttlMs: 3000 });
  const keeper = start("lease", "renew", "--keep-alive", lease.id);
  await keeper.printed("OK");
  await lease.revoke();
  expect(await keeper.ended).toMatchObject({ code: 1, stderr: expect.stringContaining("lease not found") });
});

test("at the prompt, Ctrl-C ends the command under a lock, or a request to a hanging server, and the prompt continues", async () => {
  const terminal = new Terminal(["repl", "-e", cluster.endpoints, "--timeout", "1h"], cluster.directory, {
    KVRAFT_HISTFILE: "",
  });
  await terminal.see(`${cluster.endpoints} (leader) >> `);
  terminal.press("lock prompt -- sh -c 'cat; echo $((6 * 7))s; exec sleep 100'\r");
  await terminal.see("42s");
  terminal.press("\x03");
  await terminal.see(">> ");
  expect(await client.count({ prefix: "prompt/" })).toBe(0);
  cluster.pause(0);
  terminal.press("put hanging 1\r");
  await terminal.see("hanging 1\r");
  terminal.press("\x03");
  await terminal.see("kvraft: interrupted").finally(() => cluster.resume(0));
  terminal.press("increment after 77\rexit\r");
  await terminal.see("\n77\r\n");
  expect(await terminal.ended()).toBe(0);
});

test.each([
  ["lock exact", "text", "env"],
  ["lock exact", "a\\377\\n\\303b", "env"],
  ["elect exact me", "\\377", "a=b/env"],
])("%s passes on the environment with %s byte for byte to %s", async (words, value, name) => {
  const program = name === "env" ? name : join(cluster.directory, name);
  if (program !== name) symlinkSync("/usr/bin", join(cluster.directory, "a=b"));
  const printed = async (...command: string[]) => {
    const script = `v=$(printf '${value}'); exec env "V=$v" "N$v=1" TZ= a.b=c 1=2 "$@" -0`;
    const env = cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints });
    const { stdout } = track(Bun.spawn(["sh", "-c", script, "sh", ...command], { env }));
    return Buffer.from(await stdout.bytes())
      .toString("latin1")
      .split("\0")
      .sort();
  };
  const got = await printed(binary, ...words.split(" "), "--", program);
  expect(got.filter((each) => !/^_?KVRAFT_(?!ENDPOINTS)/.test(each))).toEqual(await printed("env"));
  expect(got).toContainEqual(expect.stringMatching(/^KVRAFT_FENCE=\d+$/));
});

test.each([
  ['ulimit -n 900; ulimit -Sn 256; "$@"; exit', "256\n900\n"],
  ['ulimit -Sn 256; (ulimit -n 900; exec "$@"); exit', "900\n900\n"],
])("the command gets the caller's limit of open files: %s", async (script, stdout) => {
  const { ended } = startUnder(
    ["sh", "-c", script, "sh"],
    "lock",
    "files",
    "--",
    "sh",
    "-c",
    "ulimit -Sn; ulimit -Hn",
  );
  expect(await ended).toEqual({ code: 0, stdout, stderr: "" });
});

test("the script of the npm package overwrites no variable of the caller", async () => {
  const own = { root: "1", script: "2", bun: "3" };
  const command = ["ops/package/kvraft", "lock", "package", "--", "printenv", ...Object.keys(own)];
  const child = track(
    Bun.spawn(command, { env: cleanEnvironment({ ...own, KVRAFT_ENDPOINTS: cluster.endpoints }) }),
  );
  expect(await child.stdout.text()).toBe("1\n2\n3\n");
});

test.each([
  ["lock", `$kvraft lock files -- sh -c "$script" sh <(echo piped)`],
  ["elect", `$kvraft elect files me -- sh -c "$script" sh <(echo piped)`],
])("the command of %s gets the caller's open files, and none of kvraft's own", async (_, line) => {
  const list = `find /proc/$$/fd -mindepth 1 -printf "%f %l\\n" | grep -v "^[012] " | sed "s/\\[.*//" | sort`;
  const run = async (line: string) => {
    const shell = `script='cat "$1" - <&3; echo written >&9; (${list})'; ${line} 3<<<text 9>&1`;
    return (await startUnder(["bash", "-c", shell]).ended).stdout;
  };
  const direct = await run(`sh -c "$script" sh <(echo piped)`);
  expect(direct).toStartWith("piped\ntext\nwritten\n");
  expect(await run(line)).toBe(direct);
});
