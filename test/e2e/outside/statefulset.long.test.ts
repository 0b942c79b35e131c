import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { binary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { secret, strangerOn, whatStrangerGets } from "../security/secure-machines.ts";
import { chartOf, installHelm, packChart, parentChart } from "./artifacts.ts";
import { Kubernetes } from "./kubernetes.ts";
import { makeImage } from "./pods/container.ts";
import { makeNetwork, Site } from "./pods/site.ts";
import { background, outputOf } from "./programs.ts";
import { commitOf, programOf, released } from "./release-programs.ts";

// Goal: the manifests and the chart give a cluster that needs no person. Method: a real API server and real controllers,
// whose own database is kvraft, and a stand-in for the kubelet. Each test begins where the one before it has ended.

afterAll(cleanUp);

const ops = join(import.meta.dir, "../../../ops/kubernetes");
const plainFile = readFileSync(join(ops, "kvraft.yml"), "utf8");
const image = /image: (.*)/.exec(plainFile)[1];
/** The last release whose clusters are open, so that an upgrade must choose `secure`. */
const openRelease = "0.15.0";
/** The only later release that works together with it. */
const nextRelease = "0.16.0";
const imageOf = (release) => image.replace(/:.*/, `:${release}`);
const names = ["kvraft-0", "kvraft-1", "kvraft-2"];
const repository = image.replace(/:.*/, "");

const network = makeNetwork();
if (network === undefined)
  process.stdout.write("Skipped: the StatefulSet; its pods need root and iproute2\n");

let kube, images;

beforeAll(async () => {
  if (network === undefined) return;
  kube = await Kubernetes.make();
  const database = await Cluster.start({ nodes: 1, etcd: {}, history: { automatic: false } });
  await kube.startApiServer(database.etcdUrls);
  kube.startControllerManager(
    "statefulset,disruption,endpointslice,pvc-protection,serviceaccount,garbagecollector,job",
    "--leader-elect=false",
  );
  images = { [image]: makeImage() };
  for (const release of [openRelease, ...Object.keys(released)])
    images[imageOf(release)] = makeImage(await programOf(release));
}, 900_000);

test.skipIf(network === undefined)(
  "a pod that is deleted while none is Ready returns with the new template",
  async () => {
    // No kubelet serves this namespace, so its pods stay Pending.
    const kubectl = (words, stdin) => kube.kubectl(`-n stalled ${words}`, stdin);
    const read = async (what) =>
      JSON.parse((await kubectl(`get ${what} -o json --ignore-not-found`)) || "false");
    const statusWith = (what, holds) =>
      until(what, async () => {
        const { status } = await read("statefulset/kvraft");
        return holds(status) && status;
      });
    await kubectl("create namespace stalled");
    await kubectl("apply -f -", plainFile.replaceAll('namespace: "kvraft"', "namespace: stalled"));
    await statusWith("all pods exist", ({ replicas }) => replicas === 3);
    await kubectl("set env statefulset/kvraft CHANGED=1");
    const { updateRevision } = await statusWith(
      "the update has begun",
      ({ observedGeneration }) => observedGeneration === 2,
    );
    await kubectl("delete pod/kvraft-0");
    const { metadata } = await until("the pod returns", () => read("pod/kvraft-0"));
    expect(metadata.labels["controller-revision-hash"]).toBe(updateRevision);
    await kubectl("delete statefulset/kvraft");
  },
);

describe.skipIf(network === undefined)("the StatefulSet", () => {
  let site, kubelet;
  const kubectl = (words, stdin) => site.kubectl(words, stdin);
  const eventually = (what, isSo, everyMs) => site.eventually(what, isSo, everyMs);
  const settled = (count) => site.settled(count);
  const httpHeaders = [];
  const ask = (name, path) => kubelet.get(name, { port: "http", path, scheme: "HTTPS", httpHeaders });
  const readmeSteps = async (heading) =>
    new RegExp(`## ${heading}\n.*?\`\`\`sh\n(.*?)\`\`\``, "s")
      .exec(readFileSync("ops/helm/kvraft/README.md", "utf8"))[1]
      .replace(/\S+\.tgz/, await packChart());
  const expectClosed = async () => {
    await site.command(`put secret ${secret}`);
    expect(await whatStrangerGets(strangerOn(kubelet.beside), { host: site.hostOf(names[0]) })).toEqual([]);
  };
  let oldFile;

  const membersAt = (name) =>
    eventually(`${name} lists the members`, async () => {
      const { status, text } = await ask(name, "/v1/members");
      return status === 200 && JSON.parse(text);
    });
  const idsOf = ({ members }) => Object.fromEntries(members.map(({ name, nodeId }) => [name, nodeId]));

  const leaderOf = ({ members, leaderId }) => members.find(({ nodeId }) => nodeId === leaderId).name;

  /** Returns when the pod's successor has a process. */
  async function deletePod(name, { withVolume = false } = {}) {
    const { uid } = kubelet.pods.get(name);
    await kubectl(`delete --wait=false ${withVolume ? `pvc/data-${name} ` : ""}pod/${name}`);
    await eventually(`${name} runs again`, () => (kubelet.pods.get(name)?.uid ?? uid) !== uid, 0);
  }

  /** Asks whether a node could be drained of this pod now. */
  async function mayEvict(name) {
    const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name } };
    const path = `/api/v1/namespaces/kvraft/pods/${name}/eviction?dryRun=All`;
    const { status } = await kube.request("POST", path, eviction);
    expect([201, 429]).toContain(status);
    return status === 201;
  }

  beforeAll(async () => {
    site = new Site(kube, "kvraft", network, images);
    kubelet = site.kubelet;
    await site.start();
  });

  afterAll(() => kubelet?.stop());

  test("pods of 0.15.0 form a cluster from its plain file", async () => {
    oldFile = await outputOf(["git", "show", `${commitOf(openRelease)}:ops/kubernetes/kvraft.yml`]);
    await kubectl("apply -f -", oldFile.replace(/image: .*/, `image: ${imageOf(openRelease)}`));
    await settled();
    expect((await kubelet.exec(names[0], "kvraft", "version")).stdout).toContain(openRelease);
    site.startWriter();
  });

  test("the manual's variable and the image of each later release upgrade them under load", async () => {
    const ids = idsOf(await settled());
    const [variable] = /\{name: KVRAFT_SECURE.*?\}/.exec(
      readFileSync("docs/reference/deployment.md", "utf8"),
    );
    for (const next of [...Object.keys(released).map(imageOf), image]) {
      await kubectl(
        "apply -f -",
        oldFile.replace(/image: .*/, `image: ${next}`).replace(/env:\n( +)/, `$&- ${variable}\n$1`),
      );
      expect(idsOf(await settled())).toEqual(ids);
      expect((await kubelet.exec(names[0], "kvraft", "version")).stdout).toContain(next.split(":").at(-1));
    }
  });

  test("Helm takes the cluster over as the manual says, but changes nothing until secure is chosen", async () => {
    const ids = idsOf(await settled());
    const objects = () =>
      kubectl(
        "get configmap,statefulset,job -o jsonpath={.items[*].metadata.annotations}{.items[*].data}{.items[*].spec}",
      );
    const before = await objects();
    const [line] = /^helm .*--take-ownership.*/m.exec(readFileSync("docs/reference/deployment.md", "utf8"));
    const words = line.replace(/\S+\.tgz/, await packChart()).replace("REGISTRY", image.split("/")[0]);
    await expect(site.shell(words)).rejects.toThrow("add --set secure=false");
    await expect(site.sync(await packChart(), { image: { repository } })).rejects.toThrow(
      "set secure to false",
    );
    await kubectl("delete job/kvraft-sync");
    expect(await objects()).toBe(before);
    await site.shell(`${words} --set secure=false`);
    expect(await kubectl("get statefulset/kvraft --show-labels")).toContain("managed-by=Helm");
    expect(idsOf(await settled())).toEqual(ids);
    await expect(site.shell(words)).rejects.toThrow("add --set secure=false");
  });

  test("the README's steps secure the release, and keep its members and keys", async () => {
    const ids = idsOf(await settled());
    const keys = await site.stopWriter();
    await site.shell(
      (await readmeSteps("Secure an existing release")).replace("--reuse-values", "$& --force-conflicts"),
    );
    expect(idsOf(await settled())).toEqual(ids);
    expect((await site.command("list load/ --keys")).split("\n").slice(0, -1)).toEqual(keys);
    await expectClosed();
    const [, password] = /:(\w+)@/.exec(await site.command("user add shop --prefix load/ --url"));
    httpHeaders.push({ name: "Authorization", value: `Basic ${btoa(`shop:${password}`)}` });
    site.startWriter({ user: "shop", password, tls: { ca: await site.command("cert export") } });
  });

  test("a deleted leader is the same member again, also at a new address", async () => {
    const before = await settled();
    await deletePod(leaderOf(before));
    const name = leaderOf(await settled());
    const { address } = kubelet.pods.get(name);
    kubelet.move(name);
    await deletePod(name);
    expect(idsOf(await settled())).toEqual(idsOf(before));
    expect(kubelet.pods.get(name).address).not.toBe(address);
  });

  test("a leader that loses its volume replaces its member, and says that it is ready only then", async () => {
    const before = await settled();
    const name = leaderOf(before);
    await deletePod(name, { withVolume: true });
    await eventually(`${name} is ready`, async () => (await ask(name, "/readyz")).status === 200, 0);
    expect((await membersAt(name)).members.map(({ role }) => role)).not.toContain("learner");
    const ids = idsOf(await settled());
    expect(names.filter((each) => ids[each] !== idsOf(before)[each])).toEqual([name]);
  });

  test("while the leader cannot reach a learner, that is not Ready, and no voter may be evicted", async () => {
    const before = await settled();
    const leader = leaderOf(before);
    const name = names.find((each) => each !== leader);
    await eventually("a voter may be evicted", () => mayEvict(leader));
    kubelet.areNamesStale = true;
    kubelet.move(name);
    await deletePod(name, { withVolume: true });
    const hasLearner = async () => (await membersAt(leader)).members.some(({ role }) => role === "learner");
    await eventually("a learner has joined", hasLearner);
    await eventually("its probes run", () => kubelet.pods.get(name).isStarted);
    expect((await ask(name, "/readyz")).status).toBe(503);
    await eventually("no voter may be evicted", async () => !(await mayEvict(leader)));
    expect([kubelet.pods.get(name).isReady, await hasLearner()]).toEqual([false, true]);
    kubelet.areNamesStale = false;
    expect(idsOf(await settled())[name]).not.toBe(idsOf(before)[name]);
    await eventually("a voter may be evicted again", () => mayEvict(leader));
  });

  test("replicas alone takes the cluster to 5, 3, 1 and 3 members, and a rollback to 1, with no restart", async () => {
    const chart = await packChart();
    const upgradeTo = (count) => `upgrade kvraft ${chart} --reuse-values --set replicas=${count}`;
    const steps = [
      // Since the takeover, kubectl still owns the fields that Helm has not changed.
      [5, `${upgradeTo(5)} --force-conflicts`],
      ...[3, 1, 3].map((count) => [count, upgradeTo(count)]),
      [1, "rollback kvraft"],
      [3, "rollback kvraft"],
    ];
    for (const [count, words] of steps) {
      const staying = Math.min(count, kubelet.pods.size);
      const processes = site.processes(staying);
      await site.helm(words);
      await settled(count);
      expect(site.processes(staying)).toEqual(processes);
    }
    expect((await kubelet.exec(names[2], "ls", "data/set-aside")).stdout).toContain("identity");
  });

  test("an upgrade that would rename the StatefulSet is refused", async () => {
    const renaming = site.helm(
      `upgrade kvraft ${await packChart()} --reuse-values --set fullnameOverride=db`,
    );
    await expect(renaming).rejects.toThrow("set fullnameOverride to kvraft");
  });

  test("each pod has every acknowledged write", async () => {
    const keys = await site.stopWriter();
    for (const name of names)
      await eventually(`${name} has ${keys.length} keys`, async () => {
        const { text } = await ask(name, "/v1/kv?prefix=load/&count=1&stale=1");
        return JSON.parse(text).count === keys.length;
      });
  });

  test("three empty volumes wait for kvraft form", async () => {
    const { clusterId } = await settled();
    await kubectl("scale statefulset kvraft --replicas=0");
    await eventually("no pod runs", () => kubelet.pods.size === 0);
    await kubectl("delete pvc --all");
    await kubectl(`apply -k ${ops}`);
    await eventually("all pods wait", async () => {
      if (kubelet.pods.size < 3) return false;
      const answers = await Promise.all(names.map((name) => ask(name, "/readyz")));
      return answers.every(({ status, text }) => status === 503 && text.includes("kvraft form"));
    });
    const formed = await kubelet.exec(names[0], "kvraft", "form", "--timeout", "2m");
    expect(formed).toMatchObject({ status: 0, stdout: expect.stringContaining("is formed") });
    expect((await settled()).clusterId).not.toBe(clusterId);
    await expectClosed();
  });

  test("the README's steps grow the volumes, and restart no pod", async () => {
    const processes = site.processes(3);
    const storage = { provisioner: "example.org/test", allowVolumeExpansion: true };
    await kube.create({
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: "ssd" },
      ...storage,
    });
    // Only a bound claim of such a class can grow.
    const claims = "/api/v1/namespaces/kvraft/persistentvolumeclaims";
    const listed = async () => (await (await kube.request("GET", claims)).json()).items;
    for (const claim of await listed()) {
      const path = `${claims}/${claim.metadata.name}`;
      claim.spec.storageClassName = "ssd";
      const classed = await (await kube.request("PUT", path, claim)).json();
      await kube.request("PUT", `${path}/status`, { ...classed, status: { phase: "Bound" } });
    }
    await site.shell(await readmeSteps("Grow the volumes"));
    const { spec } = JSON.parse(await kubectl("get statefulset/kvraft -o json"));
    for (const claim of [...spec.volumeClaimTemplates, ...(await listed())])
      expect(claim.spec.resources.requests.storage).toBe("20Gi");
    await settled();
    expect(site.processes(3)).toEqual(processes);
  });
});

const ipv6Network = network && makeNetwork(6);
if (network !== undefined && ipv6Network === undefined)
  process.stdout.write("Skipped: the chart as a dependency; its pods need IPv6\n");

describe.skipIf(ipv6Network === undefined)(
  "the chart as a dependency, on IPv6 and under a random user",
  () => {
    let site, chart;
    const values = {
      enabled: true,
      image: { repository },
      clusterDomain: "corp.test",
      config: { listen: "[::]:5001", certificateHosts: ["kv.example.org"] },
      podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
      networkPolicy: { enabled: true },
      service: { type: "NodePort" },
    };

    beforeAll(async () => {
      chart = await parentChart();
      site = new Site(kube, "shop", ipv6Network, images);
      await site.start();
    });

    afterAll(() => site?.kubelet.stop());

    test("the API server accepts a drill", async () => {
      const drill = { backup: { keySecret: "key" }, restore: { from: "s3://bucket/prefix" } };
      const objects = await site.helm(`template shop ${chart}`, { kvraft: { ...values, ...drill } });
      expect(await site.kubectl("apply --dry-run=server --warnings-as-errors -f -", objects)).toContain(
        "statefulset",
      );
    });

    test("a cluster is synced as by Argo CD, grows, and answers under the Service's name and the added one", async () => {
      await site.sync(chart, { kvraft: { ...values, replicas: 1 } });
      expect(site.kubelet.jobLog).toContain("no server's host name is known");
      await site.form(1);
      await site.sync(chart, { kvraft: values });
      await site.settled();
      const [pod] = site.podNames(1);
      expect((await site.kubelet.exec(pod, "id", "-u")).stdout).toBe("1000650000\n");
      const stranger = strangerOn(site.kubelet.beside);
      expect(await whatStrangerGets(stranger, { host: site.hostOf(pod) })).toEqual([]);
      stranger.write("ca.crt", await site.command("cert export"));
      const statusAs = (host) =>
        stranger.run(
          `curl -s -o /dev/null -w %{http_code} --cacert ca.crt --connect-to ::${site.hostOf(pod)}: https://${host}:8001/livez`,
        );
      for (const host of ["shop-kvraft-http.shop.svc.corp.test", "kv.example.org"])
        expect(await statusAs(host)).toBe("200");
      expect(await statusAs("other.example.org")).toBe("000");
    });
  },
);

describe.skipIf(network === undefined || !isThorough)(
  "a release of the chart of 0.15.0, with TLS and authentication",
  () => {
    let site, chart, certs;
    const upgrade = (values) => site.helm(`upgrade safe ${chart} --reuse-values`, values);

    beforeAll(async () => {
      [chart, certs] = [await packChart(), temporaryDirectory()];
      site = new Site(kube, "safe", makeNetwork(), images);
      await site.start();
      const pods = site.podNames(3);
      await $`${binary} cert ca --dir . && ${binary} cert server --dir . ${pods} ${pods.map((pod) => site.hostOf(pod))}`
        .cwd(certs)
        .quiet();
    });

    afterAll(() => site?.kubelet.stop());

    test("the hook passes before its Secrets exist", async () => {
      const values = {
        secure: false,
        image: { repository },
        tls: { secret: "tls" },
        auth: { rootPasswordSecret: "root" },
      };
      await site.sync(chart, values, { isInterrupted: true });
      expect(site.kubelet.jobLog).toContain("no server's host name is known");
    });

    test("one upgrade with --reuse-values replaces the image and grows the cluster", async () => {
      const files = `--from-file=${certs}/ca.crt --from-file=tls.crt=${certs}/${site.name}-0.crt --from-file=tls.key=${certs}/${site.name}-0.key`;
      await site.kubectl(`create secret generic tls ${files}`);
      await site.kubectl("create secret generic root --from-literal=password=long-and-secret");
      await site.helm(`install safe ${await chartOf(openRelease)}`, {
        image: { repository },
        replicas: 1,
        tls: { secret: "tls" },
        auth: { clientCertificates: "required", rootPasswordSecret: "root" },
      });
      await site.form(1);
      const addRoot = "kvraft user add root --timeout=2m < /etc/kvraft-root/password";
      expect(await site.kubelet.exec(`${site.name}-0`, "sh", "-c", addRoot)).toMatchObject({ status: 0 });
      for (const words of ["user grant root admin", "auth enable"]) await site.command(words);
      const tls = {
        ca: `${certs}/ca.crt`,
        cert: `${certs}/${site.name}-0.crt`,
        key: `${certs}/${site.name}-0.key`,
      };
      site.startWriter({ tls, user: "root", password: "long-and-secret" });
      await expect(upgrade({ replicas: 3 })).rejects.toThrow("add --set secure=false");
      await site.helm(`upgrade safe ${await chartOf(nextRelease)} --reuse-values`, { secure: false });
      await site.settled(1);
      expect(await site.command("version")).toContain(nextRelease);
      await upgrade({ replicas: 3 });
      await site.settled();
      expect(await site.command("version")).toContain(image.split(":").at(-1));
    });

    test("an upgrade cures a shrink that was interrupted after its hook", async () => {
      const processes = site.processes(3);
      const values = JSON.parse(await site.helm("get values safe -o json"));
      await site.sync(chart, { ...values, replicas: 1 }, { isInterrupted: true });
      const isWaiting = (pod) =>
        site.kubelet.pods.get(pod).server.log().includes("was removed from its cluster");
      await site.eventually("the removed servers wait", () => site.podNames(3).slice(1).every(isWaiting));
      await upgrade({});
      await site.settled();
      expect(site.processes(3)).toEqual(processes);
      await site.stopWriter();
    });

    test("the manual's rollback ends the state pending-rollback", async () => {
      await site.kubectl(`delete job/${site.name}-sync`);
      site.kubelet.holdsJobs = true;
      const helm = background([
        await installHelm(),
        `--kubeconfig=${kube.config}`,
        "-n",
        "safe",
        "rollback",
        "safe",
      ]);
      await site.eventually("the hook exists", async () => (await site.kubectl("get jobs -o name")) !== "");
      helm.child.kill("SIGKILL");
      site.kubelet.holdsJobs = false;
      await site.kubectl(`wait --for=condition=Complete job/${site.name}-sync --timeout=5m`);
      await expect(upgrade({})).rejects.toThrow(
        "another operation (install/upgrade/rollback) is in progress",
      );
      const history = JSON.parse(await site.helm("history safe -o json"));
      expect(history.at(-1).status).toBe("pending-rollback");
      await site.helm(`rollback safe ${history.findLast(({ status }) => status === "deployed").revision}`);
      await upgrade({});
      await site.settled();
    });

    test("without a quorum, the cluster does not shrink, and the manual's steps recover it", async () => {
      const [first, ...lost] = site.podNames(3);
      const { clusterId } = await site.settled();
      await site.kubectl(`delete --wait=false ${lost.map((pod) => `pvc/data-${pod} pod/${pod}`).join(" ")}`);
      await site.eventually("no pod is Ready", async () => {
        const { status } = JSON.parse(await site.kubectl(`get statefulset/${site.name} -o json`));
        return !status.readyReplicas;
      });
      await expect(upgrade({ replicas: 1 })).rejects.toThrow("no pod is Ready");
      const values = JSON.parse(await site.helm("get values safe -o json"));
      // The outcome is "unknown" if an attempt has got no answer in time.
      await expect(site.sync(chart, { ...values, replicas: 1 })).rejects.toThrow(
        /change the members.*(no leader is known|waits to rejoin)/,
      );

      await upgrade({ extraArgs: ["--force-new-cluster"] });
      const uids = [...site.kubelet.pods.values()].map(({ uid }) => uid);
      // kubectl 1.34 can wait for ever if a deleted pod is recreated at once (kubernetes/kubernetes#135562).
      await site.kubectl(`delete --wait=false pods -l app.kubernetes.io/name=${site.name}`);
      await site.eventually("the old pods have ended", () =>
        [...site.kubelet.pods.values()].every(({ uid }) => !uids.includes(uid)),
      );
      await site.eventually("the survivor is Ready", () => site.kubelet.pods.get(first)?.isReady);
      await upgrade({ extraArgs: [] });
      expect((await site.settled()).clusterId).not.toBe(clusterId);
      expect((await site.command("list load/ --keys")).split("\n").slice(0, -1)).toEqual(
        site.acknowledged.sort(),
      );
    });

    test.each(Object.keys(released))(
      "the image goes back to %s while the upgrade is not finalized",
      async (release) => {
        await upgrade({ image: { tag: release } });
        await site.settled();
        expect(await site.command("version")).toContain(release);
        await upgrade({ image: { tag: "" } });
        await site.settled();
        expect(await site.command("version")).not.toContain(release);
      },
    );

    test("after the loss of all volumes, the hook lets a restore begin", async () => {
      const pods = site.podNames(3);
      const uids = pods.map((pod) => site.kubelet.pods.get(pod).uid);
      await site.kubectl(`delete --wait=false ${pods.map((pod) => `pvc/data-${pod} pod/${pod}`).join(" ")}`);
      const isNew = (pod) => pod?.isStarted && !uids.includes(pod.uid);
      await site.eventually("empty pods run", () => pods.every((pod) => isNew(site.kubelet.pods.get(pod))));
      const values = JSON.parse(await site.helm("get values safe -o json"));
      await site.sync(chart, { ...values, restore: { from: "s3://bucket/prefix" } }, { isInterrupted: true });
      expect(site.kubelet.jobLog).toContain("the members are not synced");
      await site.form(3);
      await site.settled();
    });
  },
);
