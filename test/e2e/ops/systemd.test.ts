import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { hostname } from "node:os";
import { $ } from "bun";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs } from "../../support/processes/tmpfs.ts";
import { until } from "../../support/wait.ts";

afterAll(cleanUp);

const lacks = (...programs: string[]) => programs.some((program) => Bun.which(program) === null);

test.skipIf(lacks("systemd-analyze"))(
  "make install gives a binary and a unit that systemd accepts",
  async () => {
    const prefix = `${temporaryDirectory()}/with space`;
    const unit = `${prefix}/lib/systemd/system/kvraft.service`;
    for (const flaw of ["&", "|", "%", "\\", "'", '"', "`", "$$"]) {
      const refused = await $`make install PREFIX=${`${prefix}${flaw}b`}`.nothrow().quiet();
      expect(`${refused.stderr}`).toContain(`has ${flaw[0]} in it; choose another directory`);
    }
    await $`make install PREFIX=${prefix}`.quiet();
    expect(await $`${prefix}/bin/kvraft version`.text()).toStartWith("kvraft ");
    expect(await $`systemd-analyze verify ${unit} 2>&1`.text()).not.toContain("kvraft");
    expect(readFileSync(unit, "utf8").split("\n")).toEqual(
      expect.arrayContaining(["Type=notify", "NotifyAccess=all", "RestartPreventExitStatus=2"]),
    );
    await $`make uninstall PREFIX=${prefix}`.quiet();
    expect(await $`find ${prefix} -type f`.text()).toBe("");
  },
);

/** Starts a server whose two peers never come. Returns a function that reads its log. */
function startLoneServer(directory: string, [own, ...others]: number[]): () => string {
  const servers = [{ ip: hostname(), port: own }, ...others.map((port) => ({ ip: "127.0.0.1", port }))];
  const env = cleanEnvironment({
    NOTIFY_SOCKET: `${directory}/notify`,
    KVRAFT_ME: "hostname",
    KVRAFT_LISTEN: `127.0.0.1:${own}`,
    KVRAFT_SERVERS: JSON.stringify(servers),
  });
  track(Bun.spawn([binary, "server"], { cwd: directory, env, stderr: Bun.file(`${directory}/log`) }));
  return () => readFileSync(`${directory}/log`, "utf8");
}

/** Bun has no Unix datagram sockets, so Python receives the message. It then connects to the server at once. */
const receiver = `
import socket, sys
notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notify.bind("notify")
notify.settimeout(30)
message = notify.recv(4096).decode()
socket.create_connection(("127.0.0.1", int(sys.argv[1])))
print(message)`;

test.skipIf(lacks("systemd-notify", "python3"))(
  "a server tells systemd that it listens, also without a leader",
  async () => {
    const directory = temporaryDirectory();
    const ports = freePorts(3);
    const systemd = track(Bun.spawn(["python3", "-c", receiver, `${ports[0]}`], { cwd: directory }));
    await until("the socket exists", () => existsSync(`${directory}/notify`));
    startLoneServer(directory, ports);
    expect(await systemd.stdout.text()).toBe("READY=1\n");
  },
);

/** Fills its own queue, and reads it when its stdin ends. */
const busyReceiver = `
import socket, sys
new = lambda: socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notify = new()
notify.bind("notify")
try:
    while True: new().sendto(b"STATUS=", socket.MSG_DONTWAIT, "notify")
except BlockingIOError: open("full", "w")
sys.stdin.read()
while notify.recv(4096) != b"READY=1": pass`;

test.skipIf(lacks("python3"))("READY=1 arrives although the queue of systemd was full", async () => {
  const [directory, ports] = [temporaryDirectory(), freePorts(3)];
  const systemd = track(Bun.spawn(["python3", "-c", busyReceiver], { cwd: directory, stdin: "pipe" }));
  await until("the queue is full", () => existsSync(`${directory}/full`));
  const log = startLoneServer(directory, ports);
  await until("the server answers", () => isReachable(ports[0]));
  expect(log()).not.toContain("Cannot tell systemd");
  systemd.stdin.end();
  expect(await systemd.exited).toBe(0);
});

const isReachable = async (port) =>
  (await kvraft(["status", "-o", "json", "-e", `127.0.0.1:${port}`])).stdout.includes('"reachable":true');

test("a server that cannot reach systemd warns and keeps running", async () => {
  const ports = freePorts(3);
  const log = startLoneServer(temporaryDirectory(), ports);
  await until("the warning", () => log().includes("Cannot tell systemd"), undefined, log);
  expect(await isReachable(ports[0])).toBe(true);
});

describe("a start that may succeed later ends with status 3, after which systemd tries again", () => {
  const start = (ip: string, variables: Record<string, string> = {}) => {
    const servers = JSON.stringify([{ ip, port: freePorts(1)[0] }]);
    const env = {
      KVRAFT_ME: "0",
      KVRAFT_SERVERS: servers,
      KVRAFT_SECURE: "false",
      KVRAFT_DATADIR: `${temporaryDirectory()}/data`,
      ...variables,
    };
    return kvraft(["server"], { env });
  };
  const endsWith = (text: string) => ({ code: 3, stderr: expect.stringContaining(text) });

  test("the machine does not have its address or its name yet", async () => {
    expect(await start("203.0.113.1")).toMatchObject(endsWith("no such address"));
    expect(await start("no.such.host.invalid")).toMatchObject(endsWith("the host is unknown"));
    expect(await start("127.0.0.1", { KVRAFT_HTTP_LISTEN: "203.0.113.1:8001" })).toMatchObject(
      endsWith("http.listen"),
    );
  });

  test.if(canMount)("the disk has no room for another file", async () => {
    const disk = mountTmpfs("1m")!;
    await $`mount -o remount,nr_inodes=1 ${disk}`;
    expect(await start("127.0.0.1", { KVRAFT_DATADIR: disk })).toMatchObject(endsWith("ENOSPC"));
  });

  test.if(canMount)("the disk is full", async () => {
    const disk = mountTmpfs("1m")!;
    Bun.spawnSync(["dd", "if=/dev/zero", `of=${disk}/filler`, "bs=4096"]);
    expect(await start("127.0.0.1", { KVRAFT_DATADIR: `${disk}/data` })).toMatchObject(
      endsWith("free space"),
    );
  });
});

test("log lines have a priority only if stderr is the stream of the journal", async () => {
  const path = `${temporaryDirectory()}/journal`;
  const logWith = async (stream: string) => {
    const script = `exec 2> "$1"; JOURNAL_STREAM=${stream} "$0" server missing.yml`;
    await Bun.spawn(["sh", "-c", script, binary, path], { env: cleanEnvironment() }).exited;
    return readFileSync(path, "utf8");
  };
  expect(await logWith('$(stat -c %d:%i "$1")')).toMatch(/^<3>\S+Z error Cannot read/);
  expect(await logWith("1:2")).toMatch(/^\d\S+Z error Cannot read/);
});
