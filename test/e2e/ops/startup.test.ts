import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { crc32 } from "../../../src/lib/checksum.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { readSegments } from "../log-files.ts";

// Goal: a server that cannot work does not start. It ends with status 2 and a message that tells what to do, and changes
// nothing.

let cluster: Cluster;
/** A cluster of one server that was stopped. Tests use copies of its directory. */
let single: Cluster;
beforeAll(async () => {
  [cluster, single] = await Promise.all([Cluster.start(), Cluster.start({ nodes: 1 })]);
  await cluster.client().put("key", "value");
  await single.client().put("key", "value");
  await single.stop(0);
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await single?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Runs a server with this configuration, which must fail to start. Returns its message. */
async function refused(config: object): Promise<string> {
  const path = join(temporaryDirectory(), "server.yml");
  writeFileSync(path, JSON.stringify(config));
  const { stdout, stderr, code } = await kvraft(["server", path]);
  expect({ stdout, code, stderr }).toEqual({ stdout: "", code: 2, stderr });
  expect(stderr).not.toContain("bug in kvraft");
  return stderr;
}

function singleServer(dataDir: string, port = freePorts(1)[0]!) {
  return { me: 0, servers: [{ ip: "127.0.0.1", port }], dataDir };
}

function copyOf(from: string): string {
  const directory = join(temporaryDirectory(), "data");
  cpSync(from, directory, { recursive: true });
  return directory;
}

describe("a server that cannot start says why, with status 2", () => {
  test("its port is in use", async () => {
    const dataDir = join(temporaryDirectory(), "new");
    const port = cluster.ports[0]!;
    const said = await refused(singleServer(dataDir, port));
    expect(said).toContain(`Cannot listen on 127.0.0.1:${port}: the port is in use by another process`);
    // The failed start has left nothing in the directory.
    const again = await refused(singleServer(dataDir, port));
    expect(again).toMatch(/^\S+Z error [^\n]+\n$/);
    expect(again.replace(/^\S+/, "")).toBe(said.replace(/^\S+/, ""));
  });

  test("its data directory is locked", async () => {
    const said = await refused(singleServer(cluster.dataDir(0)));
    expect(said).toContain(`Cannot open "${cluster.dataDir(0)}": the directory is locked by another process`);
    expect(await cluster.client().get("key")).toBe("value");
  });

  test("its data directory belongs to another node", async () => {
    const servers = freePorts(3).map((port) => ({ ip: "127.0.0.1", port }));
    const said = await refused({ me: 2, servers, dataDir: copyOf(single.dataDir(0)) });
    expect(said).toContain("list it at index 0 of servers");
  });

  test("its log belongs to another cluster", async () => {
    const dataDir = copyOf(single.dataDir(0));
    const other = await Cluster.start({ nodes: 1 });
    await other.stop(0);
    rmSync(join(dataDir, "log"), { recursive: true });
    cpSync(join(other.dataDir(0), "log"), join(dataDir, "log"), { recursive: true });
    expect(await refused(singleServer(dataDir))).toMatch(/belongs to cluster [0-9a-f]{16}, this cluster is/);
  });

  test("its identity is of a newer format", async () => {
    const dataDir = copyOf(single.dataDir(0));
    const identity = readFileSync(join(dataDir, "identity"));
    identity[4] = 9;
    identity.writeUInt32LE(crc32(identity.subarray(0, -4), identity.readUInt32LE(0)), identity.length - 4);
    writeFileSync(join(dataDir, "identity"), identity);
    expect(await refused(singleServer(dataDir))).toMatch(/its identity has format 9, this build knows \d/);
  });

  test("its log is of a newer format", async () => {
    const dataDir = copyOf(single.dataDir(0));
    const { path } = readSegments(dataDir).at(-1)!;
    const bytes = readFileSync(path);
    bytes.writeUInt16LE(3, 4);
    bytes.writeUInt32LE(crc32(bytes.subarray(0, 4092)), 4092);
    writeFileSync(path, bytes);
    expect(await refused(singleServer(dataDir))).toContain("is of format 3 of Raft group 0");
    expect(readFileSync(path).equals(bytes)).toBe(true);
  });

  test("its identity is corrupt", async () => {
    for (const offset of [0, 5, 8, 20]) {
      const dataDir = copyOf(single.dataDir(0));
      const identity = readFileSync(join(dataDir, "identity"));
      identity[offset] = identity[offset]! ^ 4;
      writeFileSync(join(dataDir, "identity"), identity);
      expect(await refused(singleServer(dataDir))).toMatch(
        /Cannot (read|use) ".*; if the cluster has other members, replace this node: /,
      );
    }
  });

  test("its identity or its log is missing", async () => {
    for (const parts of [["identity"], ["log"], ["log", "store"]]) {
      const dataDir = copyOf(single.dataDir(0));
      for (const part of parts) rmSync(join(dataDir, part), { recursive: true });
      expect(await refused(singleServer(dataDir))).toMatch(
        /Cannot use ".*; if the cluster has other members, replace this node: /,
      );
    }
  });

  test("its data directory is a file", async () => {
    const dataDir = join(temporaryDirectory(), "file");
    writeFileSync(dataDir, "");
    expect(await refused(singleServer(dataDir))).toContain(dataDir);
    expect(await refused(singleServer(join(dataDir, "below")))).toContain(dataDir);
  });

  test("its data directory cannot be written", async () => {
    // Not even root may write to /proc.
    expect(await refused(singleServer("/proc/kvraft"))).toContain("/proc/kvraft");
    expect(await refused(singleServer("/sys/kernel/kvraft"))).toContain("/sys/kernel/kvraft");
  });
});

test("a missing store is built again from the log", async () => {
  rmSync(join(single.dataDir(0), "store"), { recursive: true });
  single.restart(0);
  await single.awaitLeader();
  expect(await single.client().get("key")).toBe("value");
  await single.stop(0);
});

test("a node whose configuration lists servers of another cluster logs that, and stays in its own cluster", async () => {
  const other = await Cluster.start({ nodes: 3 });
  await other.client().put("other", "value");
  expect(await other.stop(0)).toBe(0);
  other.configure(0, [other.ports[0]!, cluster.ports[1]!, cluster.ports[2]!]);
  other.restart(0);
  await until("it says so", () => other.logOf(0).includes("this server uses the members"));
  await other.awaitEqual();
  expect(await other.client().get("other")).toBe("value");
  expect(await cluster.client().get("other")).toBeUndefined();
  await other[Symbol.asyncDispose]();
});

test("a node that moves to another port is found there by the others, also when it is the only member", async () => {
  const moved = await Cluster.start({ nodes: 3 });
  await moved.client().put("key", "value");
  const follower = ((await moved.awaitLeader()) + 1) % 3;
  expect(await moved.stop(follower)).toBe(0);
  const [port] = freePorts(1);
  moved.configure(follower, moved.ports.with(follower, port!));
  moved.restart(follower);
  await until("it is found", () =>
    moved.logOf(follower).includes(`looks for this node at 127.0.0.1:${port} now`),
  );
  const client = moved.client();
  await until(
    "it is level",
    async () => {
      const { members } = await client.members();
      return members.some(({ address, lag }) => address === `127.0.0.1:${port}` && lag === 0);
    },
    10_000,
  );
  await moved[Symbol.asyncDispose]();
  const dataDir = copyOf(single.dataDir(0));
  await using alone = new Cluster({ nodes: 1, dataDir: () => dataDir });
  alone.restart(0);
  await alone.awaitLeader();
  await until(
    "its address",
    async () => (await alone.client().members()).members[0]?.address === alone.address(0),
  );
});

test("a node whose directory was emptied never votes again, and tells how to replace it", async () => {
  await cluster.client().put("before", "the loss");
  const leader = await cluster.awaitLeader();
  const lost = (leader + 1) % 3;
  const other = 3 - leader - lost;
  await cluster.stop(lost);
  const kept = `${cluster.dataDir(lost)}.kept`;
  renameSync(cluster.dataDir(lost), kept);
  mkdirSync(cluster.dataDir(lost));
  cluster.restart(lost);
  // The server learns this from its peers after its start, and then stops with the same status.
  expect(await cluster.servers[lost]!.ended()).toBe(2);
  expect(cluster.logOf(lost)).toContain("a server that lost its directory must not vote again");
  expect(cluster.logOf(lost)).toMatch(
    /Bring this server back as a new member: move the directory aside, start it with --join .*member replace/,
  );
  // Another voter is down. The server with the empty directory must not form a majority with the remaining one.
  await cluster.kill9(other);
  cluster.restart(lost);
  expect(await cluster.servers[lost]!.ended()).toBe(2);
  await cluster.awaitStatus("the leader stepped down", (nodes) =>
    nodes.every(({ role }) => role !== "leader"),
  );
  expect(await cluster.cli(["--timeout", "300ms", "get", "before"])).toMatchObject({ code: 3 });
  // With its old directory, the node is accepted again.
  rmSync(cluster.dataDir(lost), { recursive: true });
  renameSync(kept, cluster.dataDir(lost));
  cluster.restart(lost);
  await cluster.awaitLeader();
  expect(await cluster.client().get("before")).toBe("the loss");
  cluster.restart(other);
  await cluster.awaitEqual();
});

describe("problems of a configuration come together, with file, line and what is wanted", () => {
  const server = async (text: string) => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, "server.yml"), text);
    const outcomes = await Promise.all(
      [
        ["server", "server.yml"],
        ["server", "--check-config", "server.yml"],
      ].map((args) => kvraft(args, { cwd: directory })),
    );
    for (const outcome of outcomes) expect(outcome).toMatchObject({ stdout: "", code: 2 });
    expect(outcomes[0]!.stderr.replaceAll(/^\S+Z error /gm, "")).toBe(
      outcomes[1]!.stderr.replace(/^kvraft: (\d+ problems\n)?/, ""),
    );
    return outcomes[1]!.stderr;
  };

  test("several problems", async () => {
    const said = await server(
      "me: 7\nservers:\n  - { ip: 127.0.0.1, port: 70000 }\n  - { ip: 127.0.0.1, prot: 1 }\ntimngs: {}\n" +
        "timings:\n  heartbeat: 2s\n",
    );
    expect(said).toContain("problems");
    for (const line of [
      "server.yml:1: me: found 7",
      "server.yml:3: ",
      "server.yml:4: ",
      "server.yml:5: ",
      "server.yml:7: ",
    ])
      expect(said).toContain(line);
  });

  test("no YAML, no mapping, nothing at all", async () => {
    for (const text of ["me: [", "- 1\n", "", "me: 0\nme: 1\nservers: []\n", "\u0000"])
      expect(await server(text)).toContain("server.yml");
  });

  test("a missing file, a directory, a file that is not text", async () => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, "bytes.yml"), new Uint8Array([0xff, 0xfe, 0x00, 0xd8]));
    for (const path of [join(directory, "absent.yml"), directory, join(directory, "bytes.yml")]) {
      const { stderr, code } = await kvraft(["server", path]);
      expect(code).toBe(2);
      expect(stderr).toContain(path);
      expect(stderr).not.toContain("bug in kvraft");
    }
  });

  test("a client configuration", async () => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, "client.yml"), "servers:\n  - { port: 5001 }\ntimeout: soon\n");
    const { stderr, code } = await kvraft(["-c", "client.yml", "get", "a"], { cwd: directory });
    expect(code).toBe(2);
    expect(stderr).toContain("client.yml:2: ");
    expect(stderr).toContain("client.yml:3: timeout");
  });
});
