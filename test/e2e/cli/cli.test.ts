import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { Terminal } from "../terminal.ts";

// The command line as `kvraft help` describes it, with pipes for scripts and with a terminal for people.

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ timings: steadyTimings });
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Runs a line of shell in which `kvraft` is the binary, with the cluster as its default. */
async function shell(line: string): Promise<{ stdout: string; stderr: string; code: number }> {
  const child = track(
    Bun.spawn(["sh", "-c", `kvraft() { "${binary}" "$@"; }\n${line}`], {
      stdin: "ignore",
      stdout: "pipe",
      stderr: "pipe",
      cwd: cluster.directory,
      env: cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints }),
    }),
  );
  const [stdout, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { stdout, stderr, code: await child.exited };
}

describe("on pipes", () => {
  test("put, get and delete print what their help says", async () => {
    expect(await cluster.cli(["put", "greeting", "hello, world"])).toMatchObject({
      stdout: "OK\n",
      stderr: "",
      code: 0,
    });
    expect(await cluster.cli(["get", "greeting"])).toMatchObject({
      stdout: "hello, world\n",
      stderr: "",
      code: 0,
    });
    expect(await cluster.cli(["get", "--raw", "greeting"])).toMatchObject({
      stdout: "hello, world",
      code: 0,
    });
    await cluster.cli(["put", "greeting", "again"]);
    const record = JSON.parse((await cluster.cli(["get", "-o", "json", "greeting"])).stdout);
    expect(record).toMatchObject({ key: "greeting", value: "again", count: 2 });
    expect(record.modified).toBe(record.created + 1);
    expect(await cluster.cli(["delete", "greeting", "absent"])).toMatchObject({
      stdout: "1\n",
      stderr: "",
      code: 0,
    });
    expect(await cluster.cli(["get", "greeting"])).toMatchObject({
      stdout: "",
      stderr: "key not found\n",
      code: 1,
    });
    expect(await cluster.cli(["-o", "json", "put", "a", "b"])).toMatchObject({
      stdout: expect.stringMatching(/^{"ok":true,"revision":\d+}\n$/),
      code: 0,
    });
    expect(await cluster.cli(["-o", "json", "del", "a"])).toMatchObject({
      stdout: '{"deleted":1}\n',
      code: 0,
    });
  });

  test("status shows each server", async () => {
    const plain = await cluster.cli(["status"]);
    expect(plain).toMatchObject({ stderr: "", code: 0 });
    const [header, ...rows] = plain.stdout.trimEnd().split("\n\n")[0]!.split("\n");
    expect(header).toMatch(/^ADDRESS +ROLE +TERM +COMMIT +APPLIED +LAG +LOG( +SYNC +RTT +LOOP)? +VERSION$/);
    expect(rows.map((row) => row.split(/ +/)[0])).toEqual(cluster.ports.map((port) => `127.0.0.1:${port}`));
    const { leader, nodes } = JSON.parse((await cluster.cli(["status", "-o", "json"])).stdout);
    expect(leader).toBe(cluster.address((await cluster.leader())!));
    expect(nodes).toHaveLength(3);
  });

  test("a wrong command line ends with status 2, and prints nothing to stdout", async () => {
    for (const args of [
      [],
      ["gte", "a"],
      ["get"],
      ["list", "a", "b"],
      ["put", "a", "b", "c"],
      ["get", "--rwa", "a"],
      ["--timeout", "soon", "get", "a"],
      ["-o", "xml", "get", "a"],
      ["-e", "non:sense", "get", "a"],
      ["put", "a", "@absent"],
    ]) {
      const { stdout, stderr, code } = await kvraft(args, { cwd: cluster.directory });
      expect({ args, stdout, code }).toEqual({ args, stdout: "", code: 2 });
      expect(stderr).not.toBe("");
      expect(stderr).not.toContain("bug in kvraft");
    }
    expect((await kvraft(["gte", "a"])).stderr).toContain('did you mean "get"?');
  });

  test("help and version go to stdout with status 0", async () => {
    for (const name of ["", "server", "dev", "repl", "get", "put", "delete", "status", "version", "help"]) {
      const args = name === "" ? ["help"] : ["help", name];
      const { stdout, stderr, code } = await kvraft(args);
      expect({ name, stderr, code }).toEqual({ name, stderr: "", code: 0 });
      expect(stdout).toContain("Usage: kvraft");
      expect((await kvraft(name === "" ? ["--help"] : [name, "--help"])).stdout).toBe(stdout);
    }
    expect(await kvraft(["--version"])).toMatchObject({ stderr: "", code: 0 });
    expect((await kvraft(["version"])).stdout).toMatch(/\d+\.\d+\.\d+/);
  });

  test("the servers come from the flag, the environment or a file", async () => {
    await cluster.cli(["put", "where", "here"]);
    const cwd = temporaryDirectory();
    const servers = cluster.ports.map((port) => ({ ip: "127.0.0.1", port }));
    const env = { KVRAFT_ENDPOINTS: cluster.endpoints };
    expect(await kvraft(["get", "where"], { cwd, env })).toMatchObject({ stdout: "here\n", code: 0 });
    writeFileSync(join(cwd, "some.yml"), JSON.stringify({ servers }));
    expect(await kvraft(["-c", "some.yml", "get", "where"], { cwd })).toMatchObject({
      stdout: "here\n",
      code: 0,
    });
    // The configuration of a server can be used by a client, too.
    const config = cluster.servers[0]!.configPath;
    expect(await kvraft(["-c", config, "get", "where"], { cwd })).toMatchObject({
      stdout: "here\n",
      code: 0,
    });
    writeFileSync(join(cwd, "kvraft.client.yml"), JSON.stringify({ servers }));
    expect(await kvraft(["get", "where"], { cwd })).toMatchObject({ stdout: "here\n", code: 0 });
    // No server is reachable, so the command fails at its timeout. The message names the servers that were tried.
    const nobody = await kvraft(["-e", "127.0.0.1:1", "--timeout", "200ms", "put", "a", "b"], { cwd });
    expect(nobody).toMatchObject({ stdout: "", code: 3 });
    expect(nobody.stderr).toContain("tried 127.0.0.1:1 (from --endpoints)");
  });

  test("large values pass through pipes whole, and a reader that closes the pipe is not an error", async () => {
    const check = await shell(
      "head -c 3000000 /dev/urandom > big; kvraft put big @big && kvraft get --raw big | cmp - big && " +
        "kvraft put big2 < big && kvraft get --raw big2 > big2 && cmp big big2",
    );
    expect(check).toEqual({ stdout: "OK\nOK\n", stderr: "", code: 0 });
    expect(await shell("kvraft get big | head -c 10 > /dev/null")).toEqual({
      stdout: "",
      stderr: "",
      code: 0,
    });
    const full = await shell("kvraft get big > /dev/full");
    expect(full).toMatchObject({ stdout: "", code: 5 });
    expect(full.stderr).toContain("Cannot write to stdout");
  });

  test("repl runs the lines of stdin, and prints only values to stdout", async () => {
    const stdin =
      "put a 'hello, world'\nget a\n\nput b \"\\x00\\xff\\n\"\nget b\nget absent\ndelete a\nget a\n";
    const outcome = await cluster.cli(["repl"], { stdin });
    expect(outcome.stdoutBytes).toEqual(new Uint8Array(Buffer.from("hello, world\n\x00\xff\n\n", "latin1")));
    expect(outcome).toMatchObject({ stderr: "key not found\nkey not found\n", code: 0 });
    expect(await cluster.cli(["repl"], { stdin: "get b" })).toMatchObject({ code: 0 });
    expect(await cluster.cli(["repl"])).toMatchObject({ stdout: "", stderr: "", code: 0 });
    expect(await cluster.cli(["repl"], { stdin: "exit\nput never x\n" })).toMatchObject({
      stdout: "",
      code: 0,
    });
    expect(await cluster.cli(["get", "never"])).toMatchObject({ code: 1 });
  });

  test("repl ends at the first error, with the status of that error", async () => {
    const wrong = await cluster.cli(["repl"], { stdin: "put c 1\nptu c 2\nput c 3\n" });
    expect(wrong).toMatchObject({ stdout: "", code: 2 });
    expect(wrong.stderr).toContain('Unknown command "ptu"; did you mean "put"?');
    expect(await cluster.cli(["get", "c"])).toMatchObject({ stdout: "1\n" });
    const tooLong = await cluster.cli(["repl"], { stdin: `put ${"x".repeat(70_000)} 1\nput c 4\n` });
    expect(tooLong).toMatchObject({ stdout: "", code: 4 });
    expect(await cluster.cli(["get", "c"])).toMatchObject({ stdout: "1\n" });
    const nobody = await kvraft(["-e", "127.0.0.1:1", "--timeout", "200ms", "repl"], {
      stdin: "get a\nget b\n",
    });
    expect(nobody).toMatchObject({ stdout: "", code: 3 });
  });

  test("SIGTERM and SIGINT stop a server in an orderly way, with status 0", async () => {
    for (const signal of ["SIGTERM", "SIGINT"] as const) {
      const server = cluster.servers[0]!;
      server.signal(signal);
      expect(await server.ended()).toBe(0);
      expect(server.log).toContain(`stopping: ${signal}`);
      server.start();
      await cluster.awaitLeader();
      await cluster.awaitEqual();
    }
  });
});

describe("at a terminal", () => {
  test("repl shows a prompt, answers in words, continues after errors, and ends with Ctrl-D", async () => {
    const histfile = join(temporaryDirectory(), "history");
    const env = { KVRAFT_HISTFILE: histfile };
    const terminal = new Terminal(["-e", cluster.endpoints, "repl"], cluster.directory, env);
    await terminal.see(">> ");
    terminal.press("put t 'hello, world'\r");
    await terminal.see("\r\nOK\r\n");
    terminal.press("get t\r");
    await terminal.see("\r\nhello, world\r\n");
    terminal.press("get absent\r");
    await terminal.see("\r\nkey not found\r\n");
    terminal.press("ptu t\r");
    await terminal.see('Unknown command "ptu"; did you mean "put"?\r\n');
    terminal.press('put t "\\x1b[2J"\r');
    await terminal.see("\r\nOK\r\n");
    terminal.press("get t\r");
    // A value that could clear the screen is shown with escapes.
    await terminal.see('\r\n"\\x1b[2J"\r\n');
    terminal.press("delete t\r");
    await terminal.see("\r\ndeleted\r\n");
    terminal.press("status\r");
    await terminal.see("ADDRESS");
    await terminal.see(cluster.address(2));
    await terminal.see(">> ");
    terminal.press("\x04");
    expect(await terminal.ended()).toBe(0);
    expect(await Bun.file(histfile).text()).toStartWith("#kvraft-history\nput t 'hello, world'\nget t\n");
  });

  test("Tab completes keys, and a deletion of many keys asks first, in the prompt and in the shell", async () => {
    for (const key of ["tab/one", "tab/two", "tab/two words"]) await cluster.cli(["put", key, `of ${key}`]);
    const terminal = new Terminal(["-e", cluster.endpoints, "repl"], cluster.directory, {
      KVRAFT_HISTFILE: "",
    });
    await terminal.see(">> ");
    terminal.press("get ta");
    await terminal.see("get ta");
    terminal.press("\t");
    await terminal.see("b/");
    terminal.press("o");
    await terminal.see("o");
    terminal.press("\t");
    await terminal.see("ne ");
    terminal.press("\r");
    await terminal.see("\r\nof tab/one\r\n");
    terminal.press("delete --prefix tab/two\r");
    await terminal.see("Delete 2 keys that begin with tab/two? [y/N] ");
    terminal.press("n\r");
    await terminal.see("nothing was deleted");
    await terminal.see(">> ");
    terminal.press("\x04");
    expect(await terminal.ended()).toBe(0);
    for (const [answer, code, text] of [
      ["\x03", 1, "nothing was deleted"],
      ["\x04", 1, "nothing was deleted"],
      ["yes\r", 0, "3"],
    ] as const) {
      const shell = new Terminal(["-e", cluster.endpoints, "delete", "--prefix", "tab/"], cluster.directory);
      await shell.see("Delete 3 keys that begin with tab/? [y/N] ");
      shell.press(answer);
      await shell.see(text);
      expect(await shell.ended()).toBe(code);
    }
  });

  test("put without a value fails at once, because stdin is a terminal", async () => {
    const terminal = new Terminal(["-e", cluster.endpoints, "put", "t"], cluster.directory);
    await terminal.see("put needs a value: as an argument, on stdin, or as @file");
    expect(await terminal.ended()).toBe(2);
  });
});
