// Goal: what people report of programs beside etcd does not happen beside a standby. See test/faults/FIELD-REPORTS.md.
import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { isThorough } from "../../../support/repetitions.ts";
import { until } from "../../../support/wait.ts";
import { goProgram, run } from "../programs.ts";
import { startGrpcProxy } from "./grpc-proxy.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, patient, quick, recordAt } from "./standbys.ts";

afterAll(cleanUp);

const noSpace = { action: 1, memberID: 1n, alarm: 1 };

test.each(["debian", ...(isThorough ? ["3.5.4"] : [])])(
  "an alarm of etcd %s makes the standby add no entries to its log, also after the promotion",
  async (version) => {
    await using etcd = await RealEtcd.start({ version, flags: quick });
    await using proxy = await startGrpcProxy(etcd.addresses[0]);
    await using standby = await EtcdStandby.of({ urls: [proxy.url] });
    const client = etcd.client();
    const asked = () => proxy.paths.filter((path) => path.endsWith("/Status")).length;
    const awaitQuiet = async (count) => {
      const [{ raftIndex }, before] = [await client.call("Status"), asked()];
      await until("more questions", () => asked() >= before + count);
      return (await client.call("Status")).raftIndex === raftIndex;
    };
    await client.call("Alarm", noSpace);
    await standby.awaitStatus("the alarm", ([{ warnings }]) => `${warnings}`.includes("NOSPACE"));
    await until("the log stays as it is", () => awaitQuiet(6));
    await standby.standby("promote --yes");
    await until("the log stays as it is", () => awaitQuiet(6));
  },
);

test("a full store still checks permissions", async () => {
  await using etcd = await RealEtcd.start({ version: "debian", flags: quick });
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits: { quotaBytes: 4 * 1024 * 1024 } });
  await etcd.client().call("Alarm", noSpace);
  const etcdctl = await goProgram("etcdctl");
  // etcdctl logs in within its dial timeout.
  const at = (url, words) =>
    run([etcdctl, `--endpoints=${url}`, "--dial-timeout=60s", "--command-timeout=60s", ...words.split(" ")]);
  const client = cluster.client({ timeoutMs: 60_000, user: "root", password: "pw" });
  for (const url of [etcd.urls[0], cluster.etcdUrls[0]])
    for (const words of ["user add root:pw", "user grant-role root root", "user add app:pw", "auth enable"])
      expect((await at(url, words)).status).toBe(0);
  let keys = 0;
  const value = () => crypto.getRandomValues(new Uint8Array(65_000));
  await until("the quota is exceeded", () =>
    client.put(`k${keys++}`, value()).then(
      () => false,
      ({ code }) => code === "ErrQuota",
    ),
  );
  const escalation = "--user app:pw user grant-role app root";
  expect((await at(etcd.urls[0], escalation)).status).toBe(0);
  expect((await at(cluster.etcdUrls[0], escalation)).stderr).toContain("permission denied");
});

test("a member of etcd that hangs is left, and the forwarded writes go on", async () => {
  await using etcd = await RealEtcd.start({ size: 3 });
  await using standby = await EtcdStandby.of(etcd, { standby: { forward: true }, timings: patient });
  const client = standby.grpc();
  for (const index of [0, 1, 2]) {
    etcd.signal(index, "SIGSTOP");
    const key = `while ${index} hangs`;
    await until("a write is done", () => client.call("Put", { key }).catch(() => false));
    expect(await recordAt(client, key, { serializable: true })).toBeDefined();
    etcd.signal(index, "SIGCONT");
    await etcd.awaitHealthy();
  }
});
