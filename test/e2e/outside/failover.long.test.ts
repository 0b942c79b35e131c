// Goal: Go's clientv3 and a Kubernetes API server see no error, and no write is applied twice, while the leader is killed or
// frozen. They talk to two members, and the third one leads before each fault. The timings are the defaults.
import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { configMap, Kubernetes } from "./kubernetes.ts";
import { background, goProgram } from "./programs.ts";

afterAll(cleanUp);

const roundsOfEach = 20;
const victim = 2;
const maps = "/api/v1/namespaces/default/configmaps";

async function replaceLeader(cluster: Cluster, fault: "kill" | "freeze"): Promise<void> {
  const leads = async (): Promise<boolean> => {
    await cluster.cli(["leader", "transfer", cluster.address(victim)]);
    return (await cluster.leader()) === victim;
  };
  await until("the victim leads", leads);
  await Bun.sleep(300);
  const winsOfOthers = (): number => cluster.winsOf(0) + cluster.winsOf(1);
  const before = winsOfOthers();
  if (fault === "kill") await cluster.kill9(victim);
  else cluster.pause(victim);
  await until("another member leads", () => winsOfOthers() > before);
  await Bun.sleep(300);
  if (fault === "kill") cluster.restart(victim);
  else cluster.resume(victim);
  await cluster.awaitCaughtUp(victim);
}

/** Each update names the version before it. So one that is applied twice, or whose answer is lost, meets a conflict. */
async function updateUntil(kube: Kubernetes, name: string, signal: AbortSignal): Promise<string[]> {
  let response = await kube.request("POST", maps, configMap(name));
  for (let count = 0; response.ok && !signal.aborted; count++) {
    const map = { ...(await response.json()), data: { count: `${count}`, filler: "x".repeat(20_000) } };
    await Bun.sleep(20);
    response = await kube.request("PUT", `${maps}/${name}`, map);
  }
  return response.ok ? [] : [await response.text()];
}

test("no client notices 20 kills and 20 freezes of the leader", async () => {
  const [program, kube] = await Promise.all([goProgram("patient"), Kubernetes.make()]);
  await using cluster = await Cluster.start({ etcd: {}, timings: {}, history: { automatic: false } });
  const urls = cluster.etcdUrls.slice(0, victim);
  await using apiServer = await kube.startApiServer(urls);
  await using patient = background([program, `-endpoints=${urls}`], { stdin: "pipe" });
  await until("the client runs", () => patient.log().includes("running"), 60_000, patient.log);
  const [done, logged] = [new AbortController(), apiServer.log().length];
  const updates = Promise.all(["a", "b", "c"].map((name) => updateUntil(kube, name, done.signal)));

  for (let round = 0; round < roundsOfEach; round++)
    for (const fault of ["kill", "freeze"] as const) await replaceLeader(cluster, fault);

  done.abort();
  patient.child.stdin.end();
  const status = await patient.child.exited;
  console.log(patient.log());
  expect([status, patient.log()]).toEqual([0, expect.stringMatching(/no error in \d{4,} rounds/)]);
  expect((await updates).flat()).toEqual([]);
  expect(
    apiServer
      .log()
      .slice(logged)
      .match(/.*(etcdserver:|retrying of unary invoker failed).*/g),
  ).toBeNull();
}, 1_200_000);
