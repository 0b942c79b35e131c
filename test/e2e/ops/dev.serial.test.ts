import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { freePorts, isPortFree } from "../../support/processes/ports.ts";
import { atEnd, cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Terminal } from "../terminal.ts";

// `kvraft dev` starts three servers and runs commands on them. Goal: no process is left, whatever ends `dev`.

afterAll(cleanUp);

/** Returns the server processes that use this directory. */
function serversOn(directory: string): string[] {
  const { stdout } = Bun.spawnSync(["ps", "-A", "-ww", "-o", "pid=,args="]);
  const lines = stdout.toString().split("\n");
  return lines.filter((line) => line.includes(" server ") && line.includes(directory));
}

async function isLeftAlone(directory: string): Promise<void> {
  let left: string[] = [];
  await until(
    "the end of all servers",
    () => {
      left = serversOn(directory);
      return left.length === 0;
    },
    5_000,
    () => left.join("\n"),
  );
}

describe("dev", () => {
  test("starts three servers, runs the commands from a pipe, and leaves no process behind", async () => {
    const directory = temporaryDirectory();
    const data = `${directory}/data`;
    const first = await kvraft(["dev", "--data-dir", data], {
      cwd: directory,
      stdin: "put a 1\nput b 2\nget a\nget b\nget c\nstatus\n",
      timeoutMs: 40_000,
    });
    expect(first.code).toBe(0);
    const [a, b, header, ...nodes] = first.stdout.trimEnd().split("\n\n")[0]!.split("\n");
    expect([a, b]).toEqual(["1", "2"]);
    expect(header).toStartWith("ADDRESS");
    expect(nodes).toHaveLength(3);
    expect(nodes.filter((node) => / leader /.test(node))).toHaveLength(1);
    expect(first.stderr).toContain("Starting 3 servers: 127.0.0.1:");
    expect(first.stderr).toContain("Console and HTTP API: http://127.0.0.1:");
    expect(first.stderr).toContain("key not found");
    expect(serversOn(data)).toEqual([]);
    expect(readdirSync(data)).toEqual(expect.arrayContaining(["server1", "server2", "server3"]));
    expect(statSync(`${data}/cluster.key`).mode & 0o777).toBe(0o600);
    for (const n of [1, 2, 3])
      expect(readFileSync(`${data}/server${n}.yml`, "utf8")).toMatch(/clusterKey:.*cluster\.key/s);
    // The data is kept. An error in one line is the exit status of the whole command.
    const second = await kvraft(["dev", "--data-dir", data], {
      cwd: directory,
      stdin: "get a\nptu\nget b\n",
      timeoutMs: 40_000,
    });
    expect(second).toMatchObject({ stdout: "1\n", code: 2 });
    expect(serversOn(data)).toEqual([]);
    // What is set for another server is not for these.
    const settings = { KVRAFT_ME: "0", KVRAFT_DATADIR: `${directory}/other`, KVRAFT_LIMITS_KEYBYTE: "1" };
    const third = await kvraft(["dev", "--data-dir", data], {
      cwd: directory,
      stdin: "get a\n",
      env: settings,
    });
    expect(third).toMatchObject({ stdout: "1\n", code: 0 });
    const wrong = await kvraft(["dev", "--data-dir", data, "--nodes", "5"], { cwd: directory });
    expect(wrong).toMatchObject({ stdout: "", code: 2 });
  });

  test("does not start a formed cluster while another program uses one of its ports, and starts it later", async () => {
    const directory = temporaryDirectory();
    const dev = (stdin: string) =>
      kvraft(["dev", "--data-dir", "data"], { cwd: directory, stdin, timeoutMs: 40_000 });
    expect(await dev("put a 1\n")).toMatchObject({ code: 0 });
    const configs = () => [1, 2, 3].map((n) => readFileSync(`${directory}/data/server${n}.yml`, "utf8"));
    const before = configs();
    const port = Number(/127\.0\.0\.1:(\d+)/.exec(before[1]!)![1]);
    const other = Bun.listen({ hostname: "127.0.0.1", port, socket: { data() {} } });
    const refused = await dev("get a\n");
    expect(refused).toMatchObject({ code: 2, stdout: "" });
    expect(refused.stderr).toContain(
      `another program listens on port ${port}, and the cluster cannot change its ports`,
    );
    other.stop(true);
    expect(configs()).toEqual(before);
    expect(await dev("get a\n")).toMatchObject({ code: 0, stdout: "1\n" });
  });

  test("several dev that start at the same time in different directories choose different ports", async () => {
    const directory = temporaryDirectory();
    const children = [1, 2, 3].map((n) =>
      track(
        Bun.spawn([binary, "dev", "--nodes", "1", "--data-dir", `data${n}`], {
          cwd: directory,
          stdin: "pipe",
          stderr: "ignore",
          env: cleanEnvironment(),
        }),
      ),
    );
    // None may end before all have chosen, because its ports would be free again.
    await until(
      "all have their ports",
      () => [1, 2, 3].every((n) => existsSync(`${directory}/data${n}/server1.yml`)),
      60_000,
    );
    const runs = children.map(async ({ stdin, stdout, exited }, at) => {
      stdin.write(`put who ${at + 1}\nget who\n`);
      await stdin.end();
      return [await exited, await stdout.text()];
    });
    expect(await Promise.all(runs)).toEqual([1, 2, 3].map((n) => [0, `${n}\n`]));
    const ports = [1, 2, 3].map(
      (n) => /port: (\d+)/.exec(readFileSync(`${directory}/data${n}/server1.yml`, "utf8"))![1],
    );
    expect(new Set(ports).size).toBe(3);
  });

  test("leaves no process behind after kill -9, or after a signal to stop", async () => {
    for (const [signal, code] of [
      ["SIGKILL", 137],
      ["SIGTERM", 143],
      ["SIGINT", 130],
    ] as const) {
      const data = `${temporaryDirectory()}/data`;
      const child = track(
        Bun.spawn([binary, "dev", "--data-dir", data, "--nodes", "3"], {
          stdin: "pipe",
          stdout: "ignore",
          stderr: "ignore",
          env: cleanEnvironment(),
        }),
      );
      await until("three servers", () => serversOn(data).length === 3);
      // One signal comes while the cluster is being formed, and the other one when it works.
      if (signal !== "SIGTERM") await Bun.sleep(900);
      child.kill(signal);
      await child.exited;
      expect(child.exitCode ?? (child.signalCode === "SIGKILL" ? 137 : -1)).toBe(code);
      await isLeftAlone(data);
    }
  });

  test("at a terminal, Ctrl-C does not stop the servers, and Ctrl-D does", async () => {
    const data = `${temporaryDirectory()}/data`;
    const env = { KVRAFT_HISTFILE: "" };
    const terminal = new Terminal(["dev", "--data-dir", data], "/", env);
    await terminal.see("Leader: 127.0.0.1:", 20_000);
    await terminal.see(">> ");
    terminal.press("put a 1\r");
    await terminal.see("\r\nOK\r\n");
    terminal.press("\x03");
    await terminal.see("(exit or Ctrl-D leaves)");
    terminal.press("get a\r");
    await terminal.see("\r\n1\r\n");
    expect(serversOn(data)).toHaveLength(3);
    terminal.press("\x04");
    expect(await terminal.ended()).toBe(0);
    expect(serversOn(data)).toEqual([]);
  });

  test("leaves no process behind when its terminal closes", async () => {
    const data = `${temporaryDirectory()}/data`;
    const terminal = new Terminal(["dev", "--data-dir", data], "/", { KVRAFT_HISTFILE: "" });
    await terminal.see("Leader: 127.0.0.1:", 20_000);
    terminal.kill("SIGHUP");
    expect(await terminal.ended()).toBe(129);
    await isLeftAlone(data);
  });
});

describe("dev in the background", () => {
  const dev = (data: string, ...args: string[]) => {
    atEnd(() => kvraft(["dev", "--stop", "--data-dir", data]));
    return kvraft(["dev", "--data-dir", data, ...args], { timeoutMs: 60_000 });
  };

  test("--detach returns with a healthy cluster, and --stop ends only that one", async () => {
    const [first, second] = [`${temporaryDirectory()}/data`, `${temporaryDirectory()}/data`];
    const port = freePorts(20).find((port) => isPortFree(port + 1) && isPortFree(port + 2))!;
    const started = await dev(first, "--detach", "--port", `${port}`, "-o", "json");
    expect(started.code, started.stderr).toBe(0);
    const { endpoints, url, http, etcd, dataDir } = JSON.parse(started.stdout);
    expect(endpoints).toEqual([0, 1, 2].map((at) => `127.0.0.1:${port + at}`));
    expect([etcd, dataDir]).toEqual([[], first]);
    expect(await kvraft(["health", "-e", url])).toMatchObject({ code: 0 });
    expect(await kvraft(["put", "a", "1", "-e", url])).toMatchObject({ code: 0 });
    expect(await (await fetch(`${http[2]}/v1/kv/a`)).text()).toContain("1");

    expect(await dev(first, "--detach", "--url")).toMatchObject({ code: 0, stdout: `${url}\n` });
    expect(await dev(first, "--detach", "--url", "--etcd")).toMatchObject({ code: 2, stdout: "" });
    expect(await dev(first, "--detach")).toMatchObject({
      code: 2,
      stdout: "",
      stderr: expect.stringContaining("dev --stop"),
    });
    expect(await dev(second, "--detach", "--port", `${port}`)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`port ${port} is in use`),
    });
    expect(await dev(`${first}/server1`, "--stop")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("one server"),
    });
    const other = (
      await dev(second, "--detach", "--nodes", "1", "--port", `${freePorts(1)[0]}`)
    ).stdout.trim();

    expect(await dev(first, "--stop", "-o", "json")).toMatchObject({ code: 0, stdout: '{"stopped":true}\n' });
    expect(serversOn(first)).toEqual([]);
    expect(await dev(first, "--stop", "-o", "json")).toMatchObject({
      code: 0,
      stdout: '{"stopped":false}\n',
    });
    expect(await kvraft(["health", "-e", other])).toMatchObject({ code: 0 });

    expect(await dev(first, "--detach", "--port", `${port + 7}`)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`formed on port ${port}`),
    });
    expect(await dev(first, "--detach")).toMatchObject({ code: 0, stdout: `${endpoints}\n` });
    expect(await kvraft(["get", "a", "-e", url])).toMatchObject({ stdout: "1\n" });
  });

  test("with --listen it stays without input, and its console and etcd's API write at that address", async () => {
    const data = temporaryDirectory();
    const words = ["dev", "--etcd", "--listen", "127.0.0.2", "--data-dir", data, "-o", "json"];
    const child = track(
      Bun.spawn([binary, ...words], { env: cleanEnvironment(), stdin: "ignore", stderr: "ignore" }),
    );
    const { value: line } = await child.stdout.getReader().read();
    const { http, etcd } = JSON.parse(Buffer.from(line).toString());
    expect([http[0], etcd[0]].map((url) => new URL(url).hostname)).toEqual(["127.0.0.2", "127.0.0.2"]);
    expect((await fetch(`${http[0]}/v1/kv/a`, { method: "PUT", body: "1" })).status).toBe(201);
    const range = { method: "POST", body: JSON.stringify({ key: btoa("a") }) };
    expect((await (await fetch(`${etcd[0]}/v3/kv/range`, range)).json()).count).toBe("1");
    child.kill("SIGTERM");
    expect(await child.exited).toBe(143);
    expect(serversOn(data)).toEqual([]);
  });

  test.each([
    "--port 0",
    "--port http",
    "--port 65535",
    "--stop",
    "--listen 0.0.0.0:80",
    "--listen 203.0.113.7",
  ])("--detach %s is refused", async (args) => {
    expect(await dev(temporaryDirectory(), "--detach", ...args.split(" "))).toMatchObject({
      code: 2,
      stdout: "",
    });
  });
});
