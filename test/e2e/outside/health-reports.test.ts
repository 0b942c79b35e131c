// Goal: kvraft lacks the faults of health checks that users of etcd and Patroni have reported (FIELD-REPORTS.md). Method: each
// report runs on three members of kvraft, and of etcd as the control.
import { afterAll, describe, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { linkAsEtcd, planMembers } from "../etcd/as-etcd.ts";
import { failureOf, GrpcClient } from "../etcd/clients.ts";
import { goProgram, run } from "./programs.ts";

afterAll(cleanUp);

const [etcd, etcdctl] = [await goProgram("etcd"), await goProgram("etcdctl")];

describe.each(["etcd", "kvraft"])("%s", (name) => {
  const isControl = name === "etcd";

  async function start(flags = {}) {
    const members = planMembers(["a", "b", "c"], { program: isControl ? etcd : linkAsEtcd() });
    const servers = members.map((member) => member.start(flags));
    await Promise.all(servers.map((server) => server.ready()));
    const endpoints = members.map(({ address }) => address).join();
    /** Runs a command of etcdctl on the control, and its counterpart of kvraft otherwise. */
    const command = async (ofEtcd, ofKvraft) => {
      if (!isControl) return kvraft(["-e", endpoints, ...ofKvraft]);
      const { status, stdout, stderr } = await run([etcdctl, `--endpoints=${endpoints}`, ...ofEtcd]);
      return { code: status, stdout: stdout + stderr };
    };
    const health = () => command(["endpoint", "health"], ["health"]);
    const awaitHealthy = () => until("a healthy cluster", async () => (await health()).code === 0);
    await awaitHealthy();
    const kill = () => Promise.all(servers.map((server) => server.kill()));
    return { members, servers, command, health, awaitHealthy, [Symbol.asyncDispose]: kill };
  }

  test("a member that was emptied and has formed a cluster of its own is not healthy", async () => {
    await using cluster = await start();
    const { members, servers } = cluster;
    await servers[0].kill();
    rmSync(join(members[0].cwd, "a.etcd"), { recursive: true });
    servers[0] = members[0].start({ "initial-cluster": `a=${members[0].peerUrl}` });
    await servers[0].ready();
    if (isControl) return void (await cluster.awaitHealthy());
    // The command takes the cluster that answers first for the right one, and either may.
    for (let round = 0; round < 10; round++)
      expect(await cluster.health()).toMatchObject({
        code: 1,
        stdout: expect.stringContaining("check the addresses"),
      });
  });

  test("the probes need no login when authentication is enabled", async () => {
    await using cluster = await start();
    const [{ address, url }] = cluster.members;
    using root = new GrpcClient(address);
    await root.enableUsers();
    for (const path of ["health", "livez", "readyz", ...(isControl ? [] : ["readyz/primary"])])
      await until(`/${path} passes`, async () => (await fetch(`${url}/${path}`)).ok);
    using anybody = new GrpcClient(address);
    for (const service of isControl ? [""] : ["", "readiness", "primary"])
      await until(`"${service}" serves`, async () => (await anybody.call("Check", { service })).status === 1);
  });

  test("the members are listed while one of them hangs, and the cluster is not called healthy", async () => {
    await using cluster = await start();
    cluster.servers[0].child.kill("SIGSTOP");
    const list = () => cluster.command(["member", "list"], ["member", "list"]);
    const { stdout } = await until("a list", () => list().then((listed) => listed.code === 0 && listed));
    for (const { address } of cluster.members) expect(stdout).toContain(address);
    expect((await cluster.health()).code).toBe(1);
  });

  test("a cluster that is out of space is not called healthy", async () => {
    await using cluster = await start({ "quota-backend-bytes": 16 * 2 ** 20 });
    const [{ address, url }] = cluster.members;
    using client = new GrpcClient(address);
    const put = () =>
      client.call("Put", {
        key: crypto.randomUUID(),
        value: crypto.getRandomValues(new Uint8Array(2 ** 19)),
      });
    await until("a refused put", async () => {
      if (!(await failureOf(put())).includes("space exceeded")) return false;
      return (await cluster.health()).code === 1 && (await fetch(`${url}/health`)).status === 503;
    });
  });
});
