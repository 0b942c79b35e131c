import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { hangMs, until } from "../../support/wait.ts";
import { Terminal } from "../terminal.ts";

// Signals to a server, and the end of its terminal or of its log pipe.

afterAll(cleanUp);

test("SIGHUP makes a server without a terminal read its configuration again, and a wrong configuration changes nothing", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const [server] = cluster.servers;
  const hangUp = async (told: string): Promise<void> => {
    server!.signal("SIGHUP");
    await until(
      told,
      () => cluster.logOf(0).includes(told),
      hangMs,
      () => cluster.logOf(0),
    );
  };
  cluster.configure(0, undefined, {
    logLevel: "debug",
    limits: { requestsInFlight: 3, memtableBytes: "1MiB" },
  });
  await hangUp("these settings take effect at the next start: limits.memtableBytes");
  expect(cluster.logOf(0)).toContain("limits.requestsInFlight: 65536 → 3, logLevel: info → debug");
  const client = cluster.client({ timeoutMs: hangMs });
  await client.put("a", "1");
  // The server logs the end of this connection as a debug line.
  await cluster.cli(["get", "a"]);
  await until("a debug line", () => / debug /.test(cluster.logOf(0)));

  cluster.configure(0, undefined, { logLevel: "loud" });
  await hangUp("SIGHUP: all settings stay as they are: ");
  expect(cluster.logOf(0)).toContain('logLevel: found "loud"');
  expect(await client.get("a")).toBe("1");
  expect(await server!.stop()).toBe(0);
});

test("a limit that SIGHUP has lowered applies at once, and the next client is refused", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const held = cluster.client({ timeoutMs: 5000 });
  await held.put("a", "1");
  cluster.configure(0, undefined, { limits: { connections: 1 } });
  cluster.servers[0]!.signal("SIGHUP");
  await until("the reload", () => cluster.logOf(0).includes("limits.connections: 1000000 → 1"));
  const refused = await cluster.cli(["--timeout", "1s", "get", "a"]);
  expect(refused.code).toBe(3);
  expect(await held.get("a")).toBe("1");
});

test("a server whose terminal closes stops in an orderly way", async () => {
  const cluster = new Cluster({ nodes: 1 });
  await using _ = cluster;
  const terminal = new Terminal(["server", cluster.servers[0]!.configPath], cluster.directory);
  await terminal.see("ready:");
  terminal.kill("SIGHUP");
  await terminal.see("stopping: SIGHUP: the terminal is gone");
  // The shell and the system may both send SIGHUP.
  terminal.kill("SIGHUP");
  expect(await terminal.ended()).toBe(0);

  const gone = new Terminal(["server", cluster.servers[0]!.configPath], cluster.directory);
  await gone.see("ready:");
  gone.hangUp();
  await until("its end", () => !isAlive(gone.pid));
});

test("no process is left after the terminal of dev or of a prompt closes", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const prompt = new Terminal(["-e", cluster.endpoints, "repl"], cluster.directory);
  await prompt.see(">> ");
  prompt.hangUp();
  await until("the end of the prompt", () => !isAlive(prompt.pid));

  const dev = new Terminal(["dev", "--data-dir", join(cluster.directory, "dev")], cluster.directory);
  await dev.see(">> ");
  const servers = childrenOf(dev.pid);
  expect(servers.length).toBe(3);
  dev.kill("SIGUSR1");
  dev.press("get survived\r");
  await dev.see("not found");
  dev.hangUp();
  await until("the end of dev", () => !isAlive(dev.pid));
  await until("the end of its servers", () => !servers.some(isAlive));
});

test("a server whose log pipe is closed continues, and can be stopped", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const child = track(
    Bun.spawn([binary, "server", cluster.servers[0]!.configPath], {
      stdin: "ignore",
      stdout: "pipe",
      stderr: "pipe",
      env: cleanEnvironment({}),
    }),
  );
  await child.stdout.cancel();
  const reader = child.stderr.getReader();
  await reader.read();
  await reader.cancel();
  const client = cluster.client({ timeoutMs: 10_000 });
  await client.put("a", "1");
  // Each SIGHUP makes the server write a log line, although nobody reads its log.
  for (let round = 0; round < 3; round++) {
    child.kill("SIGHUP");
    await Bun.sleep(100);
  }
  expect(await client.get("a")).toBe("1");
  child.kill("SIGTERM");
  expect(await child.exited).toBe(0);
});

test("SIGTERM ends a server at once while it waits for the other servers, or to join", async () => {
  await using cluster = new Cluster({ nodes: 3 });
  const [first] = cluster.servers;
  first!.start();
  await until("it waits", () => cluster.logOf(0).includes("waiting for"));
  expect(await first!.stop()).toBe(0);

  const alone = cluster.add();
  cluster.join(alone, 1);
  await until("it listens", () => cluster.logOf(alone).includes("listens on"));
  expect(await cluster.servers[alone]!.stop()).toBe(0);
});

test("a server and its helper survive the signals of log rotation and of timers", async () => {
  const backup = { to: temporaryDirectory(), continuous: "200ms" };
  await using cluster = await Cluster.start({ nodes: 1, backup });
  const [server] = cluster.servers;
  // A helper raises its score after it has begun to listen for signals.
  const isReady = (pid) =>
    Bun.file(`/proc/${pid}/oom_score_adj`)
      .text()
      .then(
        (text) => text === "1000\n",
        () => false,
      );
  await until("the first backup", () => cluster.logOf(0).includes("made the backup"));
  let helper: number;
  await until("a helper", async () => {
    helper = childrenOf(server!.pid).at(-1)!;
    return isReady(helper);
  });
  for (const signal of ["SIGUSR1", "SIGUSR2", "SIGALRM", "SIGVTALRM", "SIGPROF", "SIGIO", "SIGXCPU"]) {
    process.kill(helper, signal);
    server!.signal(signal);
    await until(signal, () => cluster.logOf(0).includes(`${signal} is ignored`) || !isAlive(server!.pid));
    expect(cluster.logOf(0)).toContain(`${signal} is ignored`);
  }
  await cluster.client().put("a", "1");
  expect(await server!.stop()).toBe(0);
  expect(cluster.logOf(0)).not.toContain("its process ended");
});

test("a second SIGINT ends a server at once", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const [server] = cluster.servers;
  server!.signal("SIGINT");
  server!.signal("SIGINT");
  const status = await server!.ended();
  // The server may have stopped before the second signal.
  expect([0, 130]).toContain(status);
});

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

/** Returns the child processes of a process. */
function childrenOf(pid: number): number[] {
  const found = Bun.spawnSync(["ps", "-A", "-o", "pid=,ppid="]).stdout.toString();
  return found
    .split("\n")
    .map((line) => line.trim().split(/\s+/).map(Number))
    .flatMap(([child, parent]) => (parent === pid ? [child!] : []));
}

/** The flag ECHO of termios. */
const echo = 8;

test("a server that ends leaves the terminal as the shell has set it meanwhile, and a prompt turns echo on again", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const server = new Terminal(["server", cluster.servers[0]!.configPath], cluster.directory);
  await server.see("listens on");
  const prompt = new Terminal(["-e", cluster.endpoints, "repl"], cluster.directory, { KVRAFT_HISTFILE: "" });
  await prompt.see("> ");
  expect(prompt.modes & echo).toBe(0);
  prompt.kill("SIGTERM");
  expect((await prompt.modesAtExit()) & echo).toBe(echo);
  const changed = server.modes ^ echo;
  server.modes = changed;
  server.kill("SIGTERM");
  expect(await server.modesAtExit()).toBe(changed);
  await server.see("stopping: SIGTERM");
  expect([await server.ended(), await prompt.ended()]).toEqual([0, 143]);
});
