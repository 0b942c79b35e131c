// `snapshot save` on a cluster whose configuration has `backup.keyFile`, with the binary.
import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";

afterAll(cleanUp);

const secret = "a value that only the key may reveal";

/** Starts a server in a directory of its own. `named` are the flags with which a command finds the server. */
async function startServer(isSecure: boolean, named: readonly string[]) {
  const cwd = temporaryDirectory();
  const run = (words: string[], options = {}) => kvraft([...named, ...words], { cwd, ...options });
  await kvraft(["snapshot", "keygen", "backup.key"], { cwd });
  await kvraft(["cert", "key", "--dir", "."], { cwd });
  writeFileSync(
    join(cwd, "kvraft.yml"),
    `servers: [127.0.0.1:${freePorts(1)[0]}]\ndataDir: data\nbackup: {to: backups, keyFile: backup.key}\n` +
      (isSecure ? "secure: true\nclusterKey: cluster.key\n" : ""),
  );
  const server = track(Bun.spawn([binary, "server", "kvraft.yml"], { cwd, stderr: "ignore" }));
  expect((await run(["health", "--wait", "100s"])).code).toBe(0);
  expect((await run(["put", "k", secret, "--timeout", "60s"])).code).toBe(0);
  const kindOf = (name: string) => {
    if (!existsSync(join(cwd, name))) return "missing";
    const text = readFileSync(join(cwd, name), "latin1");
    if (text.includes(secret)) return "plain";
    return text.startsWith("age-encryption.org/") ? "encrypted" : "unknown";
  };
  const save = async (name: string, ...flags: string[]) => {
    const { code, stderr } = await run(["snapshot", "save", name, "--timeout", "60s", ...flags]);
    return { code, stderr, kind: kindOf(name) };
  };
  const stop = async () => {
    server.kill();
    await server.exited;
  };
  return { cwd, run, save, kindOf, stop, [Symbol.asyncDispose]: stop };
}

describe.each([
  ["a secure server's configuration that it finds", true, []],
  ["a secure server's configuration that -c names", true, ["-c", "kvraft.yml"]],
  ["an open server's configuration that -c names", false, ["-c", "kvraft.yml"]],
])("snapshot save, with %s,", (_, isSecure, named) => {
  test("writes no plain backup unless a flag asks for it", async () => {
    await using server = await startServer(isSecure, named);
    const { cwd, run, save, kindOf } = server;
    expect(await save("default")).toEqual({
      code: 0,
      kind: "encrypted",
      stderr: expect.stringContaining("--backup-key"),
    });
    const inspected = await kvraft(["snapshot", "inspect", "default", "--backup-key", "backup.key"], { cwd });
    expect(inspected.stdout).toContain("content: 1 key");
    await run(["repl"], { stdin: "snapshot save from-repl\n" });
    expect(kindOf("from-repl")).toBe("encrypted");
    expect(await save("plain", "--unencrypted")).toMatchObject({ code: 0, kind: "plain" });
    expect(await save("both", "--unencrypted", "--backup-key=backup.key")).toMatchObject({
      code: 2,
      kind: "missing",
    });

    const refusal = { code: 2, kind: "missing", stderr: expect.stringContaining("--unencrypted") };
    const forEtcd = ["--format=etcd", "--force"];
    expect(await save("etcd", ...forEtcd)).toEqual(refusal);
    expect((await save("etcd-plain", ...forEtcd, "--unencrypted")).kind).toBe("plain");
    expect((await save("etcd-encrypted", ...forEtcd, "--backup-key=backup.key")).kind).toBe("encrypted");

    const { stderr: advice } = await run(["compact", "--purge", "--yes"]);
    expect(advice).toContain('"kvraft snapshot now"');
    expect(advice).not.toContain("snapshot save");

    await server.stop();
    const stopped = ["-c", "kvraft.yml", "snapshot", "save", "stopped", "--data-dir=data", "--uncommitted"];
    renameSync(join(cwd, "cluster.key"), join(cwd, "lost.key"));
    await kvraft(stopped, { cwd });
    renameSync(join(cwd, "lost.key"), join(cwd, "cluster.key"));
    expect(kindOf("stopped")).toBe("encrypted");
    renameSync(join(cwd, "backup.key"), join(cwd, "moved.key"));
    expect(await save("without-key")).toEqual(refusal);
  });
});
