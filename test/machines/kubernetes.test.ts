import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { version } from "../../package.json";
import { apiVersion } from "../../src/protocols/etcd/version.ts";
import { buildArtifacts, installHelm, manualBlocks, packChart } from "../e2e/outside/artifacts.ts";
import { condaPrograms } from "../e2e/outside/programs.ts";
import { previousRelease as previous } from "../e2e/outside/release-programs.ts";
import { cleanUp } from "../support/processes/processes.ts";
import { installDebian } from "./debian.ts";
import { Guest, withOwnClock } from "./guest.ts";
import { binaryOf, imageStore, packImages } from "./images.ts";

// Goal: the release's images and chart work in a real Kubernetes. Method: kubeadm makes a cluster of one node, with a kubelet,
// containerd, kube-proxy and CoreDNS. Each test begins where the one before it has ended.

afterAll(cleanUp);

const pods = ["kvraft-0", "kvraft-1", "kvraft-2"];
const chart = `kvraft-${version}-chart.tgz`;
let guest: Guest;

const run = (script: string) =>
  guest.run(`cd; export KUBECONFIG=/etc/kubernetes/admin.conf GOGC=off\n${script}`);
const kubectl = "kubectl -n kvraft";
/** Runs on the node, and reaches the pods by their names in DNS. */
const client = `KVRAFT_PASSWORD_FILE=password kvraft --user root --cacert certs/ca.crt --timeout 5m \\
  -e ${pods.map((pod) => `${pod}.members.kvraft.svc:5001`).join()}`;
const upgrade = (values: string) => `helm -n kvraft upgrade kvraft ${chart} --reuse-values --set ${values}`;

/** Waits in several scripts, because the guest limits the time of each. */
async function eventually(condition: string): Promise<void> {
  const attempt = `for attempt in {1..10}; do if { ${condition}; } > /dev/null 2>&1; then echo so; exit; fi; sleep 2; done`;
  while ((await run(attempt)) !== "so");
}

async function settle(count = 3): Promise<void> {
  await eventually(`${kubectl} rollout status statefulset/kvraft --timeout 1m`);
  await eventually(`[ "$(${client} member list | grep -c voter)" = ${count} ]`);
}

async function memberIds(): Promise<Record<string, string>> {
  const { members } = JSON.parse(await run(`${client} member list -o json 2> /dev/null`));
  return Object.fromEntries(members.map(({ name, nodeId }) => [name, nodeId]));
}

/** Each load has keys of its own, so that it cannot hide the loss of an earlier write. */
const startLoad = (prefix: string) =>
  run(`rm -f stop stopped; touch acknowledged
    (for ((at = 0; at < 2000; at++)); do
      [ ! -e stop ] || break
      if ${client} put ${prefix}/$at 1; then echo ${prefix}/$at >> acknowledged; fi
      sleep 5
    done; touch stopped) > /dev/null 2>&1 &`);

async function nextWrite(): Promise<void> {
  await eventually(`[ $(wc -l < acknowledged) -gt ${await run("wc -l < acknowledged")} ]`);
}

async function stopLoadAndCheckWrites(): Promise<void> {
  await run("touch stop");
  await eventually("[ -e stopped ]");
  const acknowledged = (await run("cat acknowledged")).split("\n");
  const kept = (await run(`${client} list --keys 2> /dev/null`)).split("\n");
  expect(acknowledged.length).toBeGreaterThan(1);
  expect(["before", ...acknowledged].filter((key) => !kept.includes(key))).toEqual([]);
  console.log(`${acknowledged.length} writes were acknowledged`);
}

beforeAll(async () => {
  const kube = await condaPrograms("kubernetes-server=1.34", "kubernetes-client=1.34");
  const network = await condaPrograms("coredns=1.8", "cni-plugins=1.3");
  const components = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"];
  const images = await packImages({
    ...Object.fromEntries(components.map((name) => [`localhost/${name}:v1.34.0`, [`${kube}/${name}`]])),
    "localhost/coredns:v1.12.1": [`${network}/coredns`],
    "localhost/pause:3.10.1": [`${await installDebian()}/bin/busybox`, "sleep", "86400"],
  });
  const [ours, old] = [
    await buildArtifacts("image"),
    await buildArtifacts("image", [await binaryOf(previous)]),
  ];
  const data = await imageStore(
    ...[images, `${old}/kvraft-${version}-image.tar`].map((archive) => `import ${archive}`),
    `tag localhost/kvraft:${version} localhost/kvraft:${previous}`,
    ...["image", "image-kubeadm"].map((name) => `import ${ours}/kvraft-${version}-${name}.tar`),
  );
  const files = [
    ...[await packChart(), await installHelm(), `${import.meta.dir}/node`],
    ...["kubeadm", "kubelet", "kubectl"].map((name) => `${kube}/${name}`),
    `${network}/../lib/cni`,
  ];
  guest = await Guest.start({ files, data, memory: "6G", ...withOwnClock });
}, 1_800_000);

test("kubeadm init makes a cluster on the image, which keeps its objects through a crash of kvraft", async () => {
  // kubeadm wants an address with a default route. A dummy device drops all packets.
  await run(`ip link add node up type dummy; ip address add 10.9.0.1/24 dev node; ip route add default dev node
    sysctl net.ipv4.ip_forward=1
    cp /opt/node/containerd.toml /etc/containerd/config.toml
    cp /opt/node/kubelet.service /etc/systemd/system
    systemctl daemon-reload
    mkdir -p /var/lib/containerd; mount /dev/vdc /var/lib/containerd
    systemctl start containerd
    sed s/ETCD_TAG/${apiVersion}-kvraft-${version}/ /opt/node/kubeadm.yml > kubeadm.yml
    systemd-run -q -r -u init -E PATH /opt/kubeadm init --config $PWD/kubeadm.yml`);
  await eventually("[ $(systemctl show -P SubState init) != running ]");
  expect(await run("journalctl --sync; journalctl -u init -o cat")).toContain("initialized successfully");
  await run(`kubectl replace -f /opt/node/coredns.yml
    kubectl -n kube-system scale deployment/coredns --replicas 1
    kubectl create configmap kept --from-literal a=1
    kill -KILL $(pgrep -x etcd)`);
  const etcd = "kubectl -n kube-system get pod/etcd-db1 -o jsonpath='{.status.containerStatuses}'";
  await eventually(`${etcd} | grep -E '"ready":true,.*"restartCount":[1-9]'`);
  expect(await run("kubectl get configmap/kept -o jsonpath={.data.a}")).toBe("1");
  expect(await run("stat -c %F /srv/etcd/member/snap/db")).toBe("directory");
  await eventually("kubectl -n kube-system rollout status deployment/coredns --timeout 1m");
}, 3_600_000);

test("the manual's commands install three members with TLS, and those of the notes enable authentication", async () => {
  const volumes = [0, 1, 2, 3, 4, 5].map((number) => ({
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: `volume-${number}` },
    spec: {
      capacity: { storage: "10Gi" },
      accessModes: ["ReadWriteOnce"],
      local: { path: `/srv/volume-${number}` },
      nodeAffinity: {
        required: {
          nodeSelectorTerms: [{ matchExpressions: [{ key: "kubernetes.io/os", operator: "Exists" }] }],
        },
      },
    },
  }));
  const [, install, form] = manualBlocks("Helm");
  const [, certificates] = /### Your own certificates.*?```sh\n(.*?)```/s.exec(
    readFileSync("docs/reference/deployment.md", "utf8"),
  );
  const helm = `${certificates}${kubectl} create secret generic root --from-file password
    kubectl label namespace kvraft pod-security.kubernetes.io/enforce=restricted
    helm -f /opt/node/values.yml --set image.tag=${previous},secure=false,tls.secret=tls`;
  await run(`mkdir /srv/volume-{0..5}; cp /opt/${chart} .; echo 'long and secret' > password
    kubectl create -f - <<< '${JSON.stringify({ apiVersion: "v1", kind: "List", items: volumes })}'
    printf 'nameserver 10.96.0.10\\nsearch cluster.local\\noptions ndots:5\\n' > /etc/resolv.conf
    ${install.replace("REGISTRY", "localhost").replace(/^helm/m, helm)}`);
  await eventually(`[ "$(${kubectl} get pods | grep -c ' 0/1 *Running')" = 3 ]`);
  expect(await run(form.replace("2m", "8m"))).toContain("is formed");
  await settle();
  await run("helm -n kvraft get notes kvraft | grep '^  kubectl' | grep -v form > notes; . notes");
  expect(await run(`${client} put before 1`)).toEndWith("OK");
  await expect(run(`${client.replace("--user root", "")} get before`)).rejects.toThrow("ended with 4");
  expect(await run(`${kubectl} exec kvraft-0 -- kvraft version`)).toContain(previous);
  const etcdctl = `etcdctl --cacert certs/ca.crt --user "root:$(< password)" --endpoints https://http.kvraft.svc.cluster.local:2379`;
  expect(await run(`${etcdctl} get before`)).toBe("before\n1");
}, 3_600_000);

test("helm upgrade replaces the image under load, and the members stay the same", async () => {
  const ids = await memberIds();
  await startLoad("upgrade");
  await run(upgrade(`image.tag=${version}`));
  await settle();
  expect(await memberIds()).toEqual(ids);
  for (const pod of pods) expect(await run(`${kubectl} exec ${pod} -- kvraft version`)).toContain(version);
  await expect(run(upgrade("replicas=1,memberSync=false"))).rejects.toThrow(
    "the cluster could lose its quorum",
  );
  await stopLoadAndCheckWrites();
}, 3_600_000);

test("replicas alone takes the cluster to 5, 3, 1 and 3 members under load, and rollbacks to 1 and 3", async () => {
  const containers = `${kubectl} get pods -l app.kubernetes.io/name=kvraft --no-headers \\
    -o custom-columns=:metadata.name,:status.containerStatuses[0].containerID`;
  const rollback = "helm -n kvraft rollback kvraft";
  const steps = [
    ...[5, 3, 1, 3].map((count) => [count, upgrade(`replicas=${count}`)]),
    [1, rollback],
    [3, rollback],
  ];
  await startLoad("scaling");
  for (const [count, command] of steps) {
    const staying = (await run(containers)).split("\n").slice(0, count);
    // The hook may take longer than the guest allows one script.
    await run(`rm -f status; (set +e; ${command} > helm.log 2>&1; echo $? > status) > /dev/null 2>&1 &`);
    await eventually("[ -s status ]");
    expect(await run("cat helm.log status")).toEndWith("\n0");
    await settle(count);
    await eventually(`[ "$(${containers} | wc -l)" = ${count} ]`);
    expect((await run(containers)).split("\n").slice(0, staying.length)).toEqual(staying);
    await nextWrite();
  }
  await stopLoadAndCheckWrites();
}, 7_200_000);

test("a deleted pod is the same member again, and a pod that loses its volume replaces its member", async () => {
  const ids = await memberIds();
  await startLoad("losses");
  await run(`${kubectl} delete pod/kvraft-0`);
  await eventually(`${kubectl} wait --for=condition=Ready pod/kvraft-0 --timeout 1m`);
  expect(await memberIds()).toEqual(ids);
  await run(`${kubectl} delete pvc/data-kvraft-1 pod/kvraft-1`);
  await eventually(`${kubectl} wait --for=condition=Ready pod/kvraft-1 --timeout 1m`);
  await settle();
  const after = await memberIds();
  expect(pods.filter((pod) => after[pod] !== ids[pod])).toEqual(["kvraft-1"]);
  await stopLoadAndCheckWrites();
}, 3_600_000);

test("the pods of a fenced cluster stay Ready, so an upgrade restarts them all", async () => {
  const standby = `{me: 0, servers: ["127.0.0.1:5001"], dataDir: /srv/standby, timings: {diskStall: 2m},
    standby: {of: "kvraft://${pods.map((pod) => `${pod}.members.kvraft.svc:5001`).join()}",
      ca: /root/certs/ca.crt, user: root, passwordFile: /root/password}}`;
  await run(`echo '${standby}' > standby.yml; systemd-run -q -u standby /opt/kvraft server $PWD/standby.yml`);
  await eventually(
    "KVRAFT_PASSWORD_FILE=password kvraft --user root -e 127.0.0.1:5001 --timeout 20s standby promote --yes",
  );
  await run(`systemctl stop standby; ${upgrade("config.logLevel=info")}`);
  await settle();
  for (const pod of pods) {
    const url = `https://${pod}.members.kvraft.svc:8001/readyz`;
    expect(await run(`curl -s --cacert certs/ca.crt ${url}`)).toContain("[-]role failed");
  }
  await expect(run(`${client} put after 1`)).rejects.toThrow("fenced");
}, 3_600_000);
