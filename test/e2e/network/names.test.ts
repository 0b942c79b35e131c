import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { atEnd, cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { hangMs } from "../../support/wait.ts";

afterAll(cleanUp);

// Goal: when no resolver answers for a host name, only connections to this host are delayed.

/** Starts a resolver that never answers, and returns its address. Returns undefined when this machine does not allow it. */
async function silentResolver(): Promise<string | undefined> {
  const address = `127.77.${process.pid % 251}.53`;
  try {
    const socket = await Bun.udpSocket({ hostname: address, port: 53, socket: { data: () => {} } });
    atEnd(() => socket.close());
    return address;
  } catch {
    return undefined;
  }
}

const directory = temporaryDirectory();
const hosts = join(directory, "hosts");
const resolvers = join(directory, "resolv.conf");
/** The command that runs another one with a separate hosts file and resolver. */
const withNames = [
  "unshare",
  "--mount",
  "sh",
  "-c",
  `mount --bind ${hosts} /etc/hosts && mount --bind ${resolvers} /etc/resolv.conf && exec "$@"`,
  "sh",
];
const resolver = await silentResolver();
// A lookup takes 150 s, so the test hangs if anything waits for one.
writeFileSync(resolvers, `nameserver ${resolver}\noptions timeout:30 attempts:5\n`);
writeFileSync(hosts, "127.0.0.1 db1.test db2.test db3.test\n");
const canName = resolver !== undefined && Bun.spawnSync([...withNames, "true"]).exitCode === 0;

/** Resolves the test names to this machine, for clients in the process of the test. */
class LocalNames extends BunNet {
  override connect(...[host, port, ...handlers]: Parameters<BunNet["connect"]>): { cancel(): void } {
    return super.connect(host.endsWith(".test") ? "127.0.0.1" : host, port, ...handlers);
  }
}

test.skipIf(!canName)(
  "a host name that no resolver answers delays neither the other members nor a client",
  async () => {
    await using cluster = new Cluster({ wrapper: withNames });
    const servers = cluster.ports.map((port, at) => ({ ip: `db${at + 1}.test`, port }));
    for (const [me, server] of cluster.servers.entries())
      writeFileSync(
        server.configPath,
        JSON.stringify({ me, servers, secure: false, dataDir: cluster.dataDir(me) }),
      );
    for (const server of cluster.servers) server.start();
    const env = { clock: new BunClock(), net: new LocalNames() };
    const patient = cluster.client({ env, timeoutMs: hangMs });
    await patient.put("key", "value");

    // The third server stops, and its name cannot be resolved any more. The others still know its address.
    writeFileSync(hosts, "127.0.0.1 db1.test db2.test\n");
    await cluster.kill9(2);
    await patient.get("key");
    await putSlowly(patient, 80);
    // The others start again, so they do not know the address any more.
    for (const index of [0, 1]) await cluster.kill9(index);
    for (const index of [0, 1]) cluster.restart(index);
    await putSlowly(patient, 40);

    const [first, second, third] = cluster.ports;
    const endpoints = `db3.test:${third},db1.test:${first},db2.test:${second}`;
    const child = track(
      Bun.spawn([...withNames, binary, "-e", endpoints, "get", "key"], {
        stdin: "ignore",
        stdout: "pipe",
        stderr: "inherit",
        env: cleanEnvironment(),
      }),
    );
    await child.exited;
    expect(await child.stdout.text()).toBe("value\n");
    expect(child.exitCode).toBe(0);
  },
);

/** The pauses give the servers time to dial the lost member again. */
async function putSlowly(client: KVClient, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    await client.put(`key${at}`, "value");
    await Bun.sleep(50);
  }
}

test("an unknown host name is reported at once", async () => {
  const outcome = await kvraft(["-e", "no.such.host.invalid:5001", "--timeout", "300ms", "get", "key"]);
  expect(outcome.code).toBe(3);
  // When the deadline interrupts the last attempt, the message names the deadline instead.
  expect(outcome.stderr).toMatch(/Cannot get: .*no\.such\.host\.invalid:5001/);
});

const inOwnNetwork = ["unshare", "--map-root-user", "--net", "--mount"];

test.skipIf(Bun.spawnSync([...inOwnNetwork, "ip", "link"]).exitCode !== 0)(
  "commands work while the first name server is silent, fails or is gone",
  async () => {
    const program = join(import.meta.dir, "../programs/two-name-servers.ts");
    const child = track(Bun.spawn([...inOwnNetwork, process.execPath, program], { stderr: "inherit" }));
    expect(await child.stdout.text()).toBe("OK\n".repeat(5));
  },
);
