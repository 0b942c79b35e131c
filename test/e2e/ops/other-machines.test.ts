/** Other machines, as far as files can stand for them. `make test-machines` has the real ones. */
import { afterAll, describe, expect, test } from "bun:test";
import {
  chmodSync,
  chownSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  statfsSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { chooseSpool } from "../../../src/env/spool-directory.ts";
import { binary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs } from "../../support/processes/tmpfs.ts";
import { until } from "../../support/wait.ts";
import { linkAsEtcd, planMembers } from "../etcd/as-etcd.ts";
import { GrpcClient } from "../etcd/clients.ts";
import { outputOf, run } from "../outside/programs.ts";

afterAll(cleanUp);

function fileWith(text) {
  const path = join(temporaryDirectory(), "file");
  writeFileSync(path, text, { mode: 0o755 });
  return path;
}

/** Returns a program that becomes `command`. Only this process sees the texts in place of the files. */
function seeing(files, command) {
  const mounts = Object.entries(files).map(([path, text]) => `mount --bind ${fileWith(text)} ${path}\n`);
  return fileWith(`#!/usr/bin/env -S unshare --mount bash -e\n${mounts.join("")}exec ${command} "$@"`);
}

const overcommit = (mode) => ({ "/proc/sys/vm/overcommit_memory": `${mode}\n` });

function cgroupOf(mebibytes) {
  const directory = temporaryDirectory();
  writeFileSync(`${directory}/memory.max`, `${mebibytes * 2 ** 20}\n`);
  return {
    "/proc/$$/cgroup": "0::/unit\n",
    "/proc/$$/mountinfo": `1 1 0:1 / ${directory} rw - cgroup2 none rw\n`,
  };
}

async function serve(program, flags = {}) {
  const [member] = planMembers(["one"], { program });
  const server = member.start(flags);
  await server.ready();
  return {
    ...member,
    ...server,
    read: (name) => readFileSync(`/proc/${server.child.pid}/${name}`, "latin1"),
  };
}

describe.if(canMount)("strict overcommit", () => {
  test("the same process reserves less, and keeps its name, its descriptors and its environment", async () => {
    const command = `env TZ= RAW=$'\\xff' ${linkAsEtcd()} 9< ${fileWith("inherited")}`;
    await using server = await serve(seeing(overcommit(2), command));
    expect(server.read("environ").split("\0")).toEqual(
      expect.arrayContaining(["BUN_JSC_structureHeapSizeInKB=65536", "TZ=", "RAW=\xff"]),
    );
    expect([server.read("comm"), server.read("fd/9")]).toEqual(["etcd\n", "inherited"]);

    await using usual = await serve(seeing(overcommit(0), command));
    expect(usual.read("environ")).not.toContain("BUN_JSC");
    const reservedGibibytes = ({ read }) => /VmData:\s*(\d+)/.exec(read("status"))[1] / 2 ** 20;
    expect(reservedGibibytes(usual) - reservedGibibytes(server)).toBeGreaterThan(3);
  });

  test("requests in JSON with ever new names do not fill the reservation", async () => {
    const flags = { "max-txn-ops": 1_000_000, "max-request-bytes": 15_000_000 };
    await using server = await serve(seeing(overcommit(2), linkAsEtcd()), flags);
    let names = 0;
    const object = () => `{${Array.from({ length: 30 }, () => `"n${names++}":1`)}}`;
    const put = async (length) => {
      const body = `{"key":"YQ==","unknown":[${Array.from({ length }, object)}]}`;
      return (await fetch(`${server.url}/v3/kv/put`, { method: "POST", body })).status;
    };
    for (let count = 0; count < 4; count++) expect(await put(10_000)).toBe(200);
    expect(await put(11_000)).toBe(400);
  });

  test("the command of a lock does not inherit the small reservation", async () => {
    await using server = await serve(linkAsEtcd());
    const variables = await outputOf([
      seeing(overcommit(2), binary),
      "-e",
      server.address,
      "lock",
      "a",
      "--",
      "env",
    ]);
    expect(variables).toContain("KVRAFT_FENCE=");
    expect(variables).not.toContain("structureHeap");
  });
});

describe.if(canMount)("a memory limit", () => {
  async function limitsUnder(mebibytes, settings = "") {
    const path = fileWith(`me: 0\nservers: [{ip: 127.0.0.1, port: 5001}]\n${settings}`);
    const shown = await outputOf([seeing(cgroupOf(mebibytes), binary), "config", "show", path]);
    return Object.fromEntries(shown.matchAll(/limits\.(\w+)\s+(\w+)/g).map((found) => found.slice(1)));
  }

  test("sizes the defaults, and not what is configured", async () => {
    expect(await limitsUnder(256)).toMatchObject({ memtableBytes: "8MiB", clientBytes: "64MiB" });
    expect(await limitsUnder(256, "limits: {memtableBytes: 1GiB}")).toMatchObject({ memtableBytes: "1GiB" });
  });

  test("slows a client that sends more at once than the server may hold", async () => {
    await using server = await serve(seeing(cgroupOf(256), linkAsEtcd()));
    using client = new GrpcClient(server.address);
    const value = Buffer.alloc(1_000_000, "value");
    const puts = Array.from({ length: 200 }, (_, at) => client.open("Put", { key: `${at}`, value }));
    for (const { stream } of puts) stream.end();
    await puts[0].ended;
    // Some of these have reserved memory, and others wait for it.
    for (const { stream } of puts.splice(0, 30)) stream.cancel();
    for (const { ended } of puts) expect(await ended).toMatchObject({ code: 0 });
    const mebibytesOf = (name) => new RegExp(`${name}:\\s*(\\d+)`).exec(server.read("status"))[1] / 1024;
    expect(mebibytesOf("VmHWM") - mebibytesOf("RssFile")).toBeLessThan(256);
  });

  test("leaves room for the largest put", async () => {
    expect(await limitsUnder(128, "limits: {valueBytes: 15MiB}")).toMatchObject({
      uncommittedBytes: "16MiB",
      clientOutputBytes: "16MiB",
      clientBytes: "61MiB",
    });
  });
});

test.if(canMount).each(["ops/install.sh", "ops/package/kvraft"])(
  "%s says that the processor lacks SSE4.2",
  async (path) => {
    const { status, stderr } = await run([
      seeing({ "/proc/cpuinfo": "flags\t\t: sse sse2 pni\n" }, "sh"),
      path,
      "version",
    ]);
    expect(stderr).toContain("the processor lacks SSE4.2");
    expect(status).not.toBe(0);
  },
);

test.each(["setpriority", "fchown"])(
  "a server flushes and saves under a filter that kills for %s",
  async (name) => {
    const launcher = `${process.execPath} ${import.meta.dir}/../../support/injection/forbid.ts ${name}`;
    await using server = await serve(fileWith(`#!/bin/sh\nexec ${launcher} ${linkAsEtcd()} "$@"`));
    using client = new GrpcClient(server.address);
    await client.call("Put", { key: "a" });
    for (const method of ["Defragment", "Snapshot"]) await client.call(method);
    await server.kill("SIGTERM");
    expect(server.child.exitCode).toBe(0);
  },
);

describe.if(canMount)("unusual mounts and users", () => {
  test.each(["kvraft", "./kvraft"])("without /proc, dev starts as %s", async (name) => {
    const cwd = temporaryDirectory();
    symlinkSync(binary, `${cwd}/kvraft`);
    const script = `mount -t tmpfs none /proc; ip link set lo up; PATH=$PWD:$PATH; ${name} dev --nodes 1
      BUN_INSPECT=127.0.0.1:0 ${name} version`;
    const output = await outputOf(["unshare", "--mount", "--net", "bash", "-ec", script], {
      cwd,
      stdin: "put a stored\nget a\n",
    });
    expect(output).toStartWith("stored\nkvraft ");
  });

  test("backups work where the file system reports no size", async () => {
    const disk = mountTmpfs("0");
    expect(statfsSync(disk).blocks).toBe(0);
    await using cluster = await Cluster.start({ nodes: 1, backup: { to: `${disk}/backups` } });
    await until("a backup", () => /made the backup|are free/.test(cluster.logOf(0)));
    expect(cluster.logOf(0)).toContain("made the backup");
    expect(await chooseSpool({ dataDir: disk, bytes: 1 }, "test")).toMatchObject({ parent: disk });
  });

  test("another user's closed directory beside the configuration counts as one with data", async () => {
    const [etc, home] = [temporaryDirectory(), temporaryDirectory()];
    copyFileSync(binary, `${etc}/kvraft`);
    writeFileSync(`${etc}/kvraft.yml`, "servers: [127.0.0.1:5001]\ndataDir: data\n");
    mkdirSync(`${etc}/data`, { mode: 0o700 });
    chmodSync(etc, 0o755);
    chmodSync(home, 0o777);
    const asNobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", `${etc}/kvraft`];
    const check = () => run([...asNobody, "server", "--check-config", `${etc}/kvraft.yml`], { cwd: home });
    const advice = expect.stringContaining(`set dataDir: "${home}/data"`);
    expect(await check()).toMatchObject({ status: 2, stderr: advice });
    mkdirSync(`${home}/data/store`, { recursive: true });
    for (const path of ["data", "data/store"]) chownSync(`${home}/${path}`, 65534, 65534);
    expect(await check()).toMatchObject({ status: 0, stderr: advice });
  });

  test("another user's closed directory holds no configuration, but an unreadable one is an error", async () => {
    const [open, home] = [temporaryDirectory(), temporaryDirectory()];
    copyFileSync(binary, `${open}/kvraft`);
    chmodSync(open, 0o755);
    const asNobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", `${open}/kvraft`];
    const show = () =>
      run([...asNobody, "config", "show"], { cwd: home, env: { HOME: home, XDG_CONFIG_HOME: "" } });
    chmodSync(home, 0o700);
    expect(await show()).toMatchObject({ status: 0, stdout: expect.stringContaining("127.0.0.1:5001") });
    chmodSync(home, 0o755);
    mkdirSync(`${home}/.config`, { mode: 0o700 });
    expect((await show()).stderr).toContain(`Cannot read "${home}/.config/kvraft/client.yml"`);
    writeFileSync(`${home}/kvraft.client.yml`, "", { mode: 0o600 });
    expect((await show()).stderr).toContain('Cannot read "kvraft.client.yml"');
  });
});
