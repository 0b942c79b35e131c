import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { $ } from "bun";
import { parse, parseAllDocuments } from "yaml";
import { version } from "../../../package.json";
import { binary } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { secureMachines } from "../security/secure-machines.ts";
import { chartOf, installHelm, packChart, parentChart, renderChart, templateOf } from "./artifacts.ts";
import { outputOf, run } from "./programs.ts";
import { commitOf, previousRelease, programOf } from "./release-programs.ts";

// Goal: the Helm chart renders valid objects, which can be upgraded and rolled back. Its pods run in image.test.ts,
// statefulset.long.test.ts and test/machines/kubernetes.test.ts.

afterAll(cleanUp);

const image = { repository: "registry.example.org/kvraft" };
const everything = {
  secure: false,
  image: { ...image, pullSecrets: ["pull"] },
  tls: { secret: "tls" },
  auth: { clientCertificates: "required", rootPasswordSecret: "root" },
  backup: {
    to: "s3://bucket/prefix",
    endpoint: "http://127.0.0.1:1",
    credentialsSecret: "s3",
    keySecret: "key",
  },
  restore: { from: "s3://bucket/prefix", to: 4294967297 },
  etcd: { enabled: true },
  config: { limits: { quotaBytes: 8589934592 }, history: { revisions: 2000000 } },
  antiAffinity: "preferred",
  nodeSelector: { disk: "ssd" },
  tolerations: [{ key: "database", operator: "Exists" }],
  priorityClassName: "high",
  serviceAccountName: "backups",
  podAnnotations: { team: "storage" },
  extraArgs: ["--log-level", "debug"],
  serviceMonitor: { enabled: true, labels: { release: "prometheus" } },
  prometheusRule: { enabled: true },
  service: { type: "LoadBalancer", annotations: { balancer: "internal" } },
  networkPolicy: { enabled: true },
  podLabels: { team: "storage" },
  affinity: { nodeAffinity: {} },
  extraEnv: [{ name: "TZ", value: "UTC" }],
  extraVolumes: [{ name: "audit", emptyDir: {} }],
  extraVolumeMounts: [{ name: "audit", mountPath: "/audit" }],
};
const configIn = ({ ConfigMap }) => parse(ConfigMap.data["kvraft.yml"]);
const podIn = ({ StatefulSet }) => StatefulSet.spec.template.spec;

test("the plain manifests are the chart's; if not, run this test with UPDATE=1", async () => {
  const path = "ops/kubernetes/kvraft.yml";
  const rendered = await templateOf({ image, rejoin: false, memberSync: false });
  const text = `# Three servers in the namespace kvraft. Replace the image with yours; docs/reference/deployment.md explains the setup.
# Written from ops/helm/kvraft by: UPDATE=1 make test-outside ONLY=chart
${rendered.replace(/^# Source: .*\n|^\n|^ *(helm\.sh\/chart|\S*managed-by): .*\n/gm, "").replace(/^---\n/, "")}`;
  if (process.env["UPDATE"] === "1") writeFileSync(path, text);
  expect(readFileSync(path, "utf8")).toBe(text);
});

test("the packed chart is reproducible, has this version, passes helm lint, and has the alerts", async () => {
  const [helm, chart] = [await installHelm(), await packChart()];
  expect(readFileSync(await packChart({ TZ: "Asia/Tokyo" }))).toEqual(readFileSync(chart));
  expect(parse(await outputOf([helm, "show", "chart", chart]))).toMatchObject({
    version,
    appVersion: version,
  });
  await outputOf([helm, "lint", "--strict", chart, "--values=-"], { stdin: JSON.stringify(everything) });
  const { PrometheusRule, ServiceMonitor, all } = await renderChart(everything, { chart });
  expect(PrometheusRule.spec).toEqual(parse(readFileSync("ops/monitoring/alerts.yml", "utf8")));
  const scraped = all.filter(({ metadata }) =>
    Bun.deepMatch(ServiceMonitor.spec.selector.matchLabels, metadata.labels),
  );
  const [{ port, relabelings }] = ServiceMonitor.spec.endpoints;
  expect(scraped).toMatchObject([{ kind: "Service", spec: { publishNotReadyAddresses: true } }]);
  expect(scraped[0].spec.ports).toContainEqual({ name: port, port: 2381, appProtocol: "http" });
  expect(relabelings[0]).toMatchObject({ targetLabel: "job", replacement: "kvraft/kvraft" });
});

test("with all features, each object fits its schema of Kubernetes", async () => {
  const { all, StatefulSet } = await renderChart(everything);
  for (const object of all.filter(({ apiVersion }) => !apiVersion.startsWith("monitoring."))) {
    const { [object.kind]: Model } = await import(`kubernetes-models/${object.apiVersion}/${object.kind}`);
    new Model(object).validate();
  }
  const { nodeSelector, tolerations, priorityClassName, serviceAccountName, podAnnotations } = everything;
  expect(StatefulSet.spec.template).toMatchObject({
    metadata: { annotations: podAnnotations },
    spec: {
      nodeSelector,
      tolerations,
      priorityClassName,
      serviceAccountName,
      imagePullSecrets: [{ name: "pull" }],
    },
  });
  expect(StatefulSet.spec.template.spec.initContainers[0].args.at(-1)).toBe("4294967297");
  expect(
    (await renderChart({ image, antiAffinity: "none" })).StatefulSet.spec.template.spec.affinity,
  ).toBeUndefined();
});

test("with all features, this release and the previous one accept the configuration and the variables", async () => {
  const { ConfigMap, StatefulSet } = await renderChart(everything);
  const older = await renderChart({ ...everything, image: { ...image, tag: previousRelease } });
  const cwd = temporaryDirectory();
  await $`${binary} cert ca --dir . && ${binary} cert server --dir . kvraft-0 kvraft-0.members.kvraft.svc
    mv kvraft-0.crt tls.crt && mv kvraft-0.key tls.key && ${binary} snapshot keygen backup.key`
    .cwd(cwd)
    .quiet();
  const here = (text) => text.replace(/\/etc\/kvraft-\w+|\/var\/lib\/kvraft/g, cwd);
  writeFileSync(`${cwd}/kvraft.yml`, here(ConfigMap.data["kvraft.yml"]));
  writeFileSync(`${cwd}/password`, "secret");
  expect(older.ConfigMap.data).toEqual(ConfigMap.data);
  for (const [program, objects] of [
    [binary, { StatefulSet }],
    [await programOf(previousRelease), older],
  ]) {
    const variables = podIn(objects).containers[0].env.map(({ name, value }) => [name, here(value)]);
    const env = { ...Object.fromEntries(variables), AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "b" };
    const outcome = await run([program, "server", "--check-config", "kvraft.yml", "--me", "0"], { cwd, env });
    expect(outcome).toEqual({ status: 0, stdout: "OK\n", stderr: "" });
  }
});

test("no value and no version changes what Kubernetes forbids to change in the StatefulSet of the previous release", async () => {
  const file = await $`git show ${commitOf(previousRelease)}:ops/kubernetes/kvraft.yml`.text();
  const old = parseAllDocuments(file).map((document) => document.toJS());
  const fixedOf = (objects) => {
    const { replicas, template, updateStrategy, ...fixed } = objects.find(
      ({ kind }) => kind === "StatefulSet",
    ).spec;
    return { ...fixed, strategy: updateStrategy.type };
  };
  const namesOf = (objects) => objects.map(({ kind, metadata }) => `${kind}/${metadata.name}`).sort();
  const configOf = (objects) => parse(objects.find(({ kind }) => kind === "ConfigMap").data["kvraft.yml"]);
  const { all } = await renderChart({ image, memberSync: false });
  expect([namesOf(all), configOf(all)]).toEqual([namesOf(old), configOf(old)]);
  for (const objects of [
    all,
    (await renderChart(everything)).all,
    (await renderChart({ image, secure: false })).all,
  ])
    expect(fixedOf(objects)).toEqual(fixedOf(old));
});

test("empty volumes form no cluster: rejoin is the default, and the only hook syncs the members", async () => {
  const { StatefulSet } = await renderChart({ image });
  expect(StatefulSet.spec.template.spec.containers[0].env).toEqual([
    { name: "KVRAFT_MEMBERSHIP_WHENREMOVED", value: "wait" },
    { name: "KVRAFT_REJOIN", value: "true" },
    { name: "KVRAFT_SECURE", value: "true" },
  ]);
  const text = await templateOf(everything);
  expect(text.match(/helm\.sh\/hook:.*|kind: (Job|CronJob|Pod|Secret)$|lifecycle:/gm)).toEqual([
    "kind: Job",
    "helm.sh/hook: pre-upgrade,pre-rollback",
  ]);
  expect(await templateOf(everything)).toBe(text);
});

test("by default the pods are secure, under the Services' names, and the previous release runs in them", async () => {
  const objects = await renderChart({ image, config: { certificateHosts: ["kv.example.org"] } });
  expect(configIn(objects).certificateHosts).toEqual(
    expect.arrayContaining(["http.kvraft.svc", "members.kvraft.svc.cluster.local", "kv.example.org"]),
  );
  const { startupProbe, livenessProbe, readinessProbe } = podIn(objects).containers[0];
  for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe])
    expect(httpGet.scheme).toBe("HTTPS");
  expect(objects.Job.spec.template.spec.volumes).toMatchObject([{ secret: { secretName: "kvraft" } }]);
  const cwd = temporaryDirectory();
  await $`${binary} cert key --dir ${cwd}`.quiet();
  const text = objects.ConfigMap.data["kvraft.yml"];
  writeFileSync(`${cwd}/kvraft.yml`, text.replace(/\/etc\/kvraft-\w+|\/var\/lib\/kvraft/g, cwd));
  const check = (program) => run([program, "server", "--check-config", "kvraft.yml", "--me", "0"], { cwd });
  for (const program of [binary, await programOf(previousRelease)])
    expect(await check(program)).toEqual({ status: 0, stdout: "OK\n", stderr: "" });
});

test("protocols reaches the pods as a variable, which the previous release ignores after a rollback", async () => {
  const { env } = podIn(await renderChart({ image, protocols: ["native", "http"] })).containers[0];
  expect(env).toContainEqual({ name: "KVRAFT_PROTOCOLS", value: "native,http" });
  const variables = { KVRAFT_PROTOCOLS: "native", KVRAFT_SERVERS: "127.0.0.1:5001" };
  for (const program of [binary, await programOf(previousRelease)])
    await $`${program} server --check-config`.cwd(temporaryDirectory()).env(variables).quiet();
});

test("a change of the configuration restarts the pods", async () => {
  const metadataOf = async (config) =>
    (await renderChart({ image, config })).StatefulSet.spec.template.metadata;
  expect(await metadataOf({ logLevel: "debug" })).not.toEqual(await metadataOf({}));
});

test("the pod template does not depend on replicas or memberSync", async () => {
  const one = await renderChart({ ...everything, replicas: 1, memberSync: false });
  expect((await renderChart({ ...everything, replicas: 5 })).StatefulSet.spec.template).toEqual(
    one.StatefulSet.spec.template,
  );
  expect(one.Job).toBeUndefined();
});

test("the hook needs nothing that the release creates, and removes only the chart's pods", async () => {
  const { Job, StatefulSet } = await renderChart(everything);
  const { metadata, spec } = Job.spec.template;
  expect(metadata.labels).not.toMatchObject(StatefulSet.spec.selector.matchLabels);
  expect(spec.serviceAccountName).toBeUndefined();
  expect(spec.volumes.map(({ secret }) => secret.optional)).toEqual([true, true]);
  expect(Job.spec.activeDeadlineSeconds).toBeLessThan(300);
  const within = new Bun.Glob(
    spec.containers[0].args.find((word) => word.startsWith("--within=")).split("=")[1],
  );
  const names = ["kvraft-0", "kvraft-14", "kvraft-15", "kvraft-extra", "shop-kvraft-1"];
  expect(names.filter((name) => within.match(`${name}.members.kvraft.svc:5001`))).toEqual(names.slice(0, 2));
});

test("the hook passes each round of a key rotation, and the rollback of each round", async () => {
  const { db1 } = await secureMachines();
  await db1.run("kvraft cert key --dir .; kvraft cert key next --dir .");
  const runHook = async (keys) => {
    const clusterKey = keys.map((name) => `/etc/kvraft-secret/${name}`);
    const { Job } = await renderChart({ image, replicas: 1, config: { clusterKey } });
    const [{ env }] = Job.spec.template.spec.containers;
    const { value } = env.find(({ name }) => name === "KVRAFT_CLUSTERKEY");
    const variables = `KVRAFT_SERVERS=db1:5001 KVRAFT_SECURE=true KVRAFT_CLUSTERKEY='${value.replaceAll("/etc/kvraft-secret", db1.directory)}'`;
    return db1.run(`${variables} kvraft member sync db1:5001 -e db1:5001 --timeout=30s --yes`);
  };
  const rounds = [["cluster.key"], ["cluster.key", "next.key"], ["next.key", "cluster.key"], ["next.key"]];
  for (const [at, keys] of rounds.entries()) {
    db1.write("server.yml", `servers: [db1]\nlisten: 0.0.0.0:5001\nsecure: true\nclusterKey: [${keys}]\n`);
    await db1.start("server.yml");
    await db1.run("kvraft health -c server.yml --wait 60s");
    for (const next of rounds.slice(Math.max(0, at - 1), at + 2))
      expect(await runHook(next), `from ${keys} to ${next}`).toBe("nothing was changed\n");
    await db1.stop();
  }
});

test("the hook mounts the further volumes that hold a cluster key, and no others", async () => {
  const { Job } = await renderChart({
    image,
    config: { clusterKey: "/keys/next.key" },
    extraVolumes: [
      { name: "next", secret: { secretName: "next" } },
      { name: "other", emptyDir: {} },
    ],
    extraVolumeMounts: [
      { name: "next", mountPath: "/keys/" },
      { name: "other", mountPath: "/key" },
    ],
  });
  const { volumes, containers } = Job.spec.template.spec;
  for (const list of [volumes, containers[0].volumeMounts])
    expect(list.map(({ name }) => name)).toEqual(["secret", "next"]);
});

test("two releases in one namespace share no name, and select only their own pods", async () => {
  const [one, other] = [await renderChart(everything), await renderChart(everything, { release: "shop" })];
  const names = [...one.all, ...other.all].map(({ kind, metadata }) => `${kind}/${metadata.name}`);
  expect(new Set(names).size).toBe(names.length);
  expect(other.StatefulSet.spec.template.metadata.labels).not.toMatchObject(
    one.StatefulSet.spec.selector.matchLabels,
  );
  expect(other.ConfigMap.data["kvraft.yml"]).toContain(
    `shop-kvraft-2.${other.Service.metadata.name}.kvraft.svc`,
  );
});

test("each object has Helm's labels, and no label of the values changes a selector", async () => {
  const { all, StatefulSet } = await renderChart({
    ...everything,
    podLabels: { team: "storage", "app.kubernetes.io/name": "other" },
  });
  const labels = {
    "app.kubernetes.io/name": "kvraft",
    "app.kubernetes.io/instance": "kvraft",
    "app.kubernetes.io/version": version,
  };
  const ofHelm = { "app.kubernetes.io/managed-by": "Helm", "helm.sh/chart": `kvraft-${version}` };
  for (const { kind, metadata } of all) {
    const own = kind === "Job" && { "app.kubernetes.io/name": "kvraft-sync" };
    expect(metadata.labels).toMatchObject({ ...labels, ...ofHelm, ...own });
  }
  expect(StatefulSet.spec.template.metadata.labels).toEqual({ ...labels, team: "storage" });
});

test("the usual values reach the pod and the Service, and each port of a Service names its protocol", async () => {
  const digest = `sha256:${"a".repeat(64)}`;
  const extraEnv = [{ name: "KVRAFT_USER", value: "admin" }];
  const securityContext = { readOnlyRootFilesystem: false };
  const objects = await renderChart({
    ...everything,
    image: { ...image, digest },
    extraEnv,
    securityContext,
  });
  const { containers, initContainers, volumes, affinity } = podIn(objects);
  for (const container of [...initContainers, ...containers]) {
    expect(container.image).toBe(`${image.repository}@${digest}`);
    expect(container.env.filter(({ name }) => name === "KVRAFT_USER")).toEqual(extraEnv);
    expect(container.volumeMounts).toContainEqual(everything.extraVolumeMounts[0]);
    expect(container.securityContext).toMatchObject({ ...securityContext, allowPrivilegeEscalation: false });
  }
  expect(volumes).toContainEqual(everything.extraVolumes[0]);
  expect(Object.keys(affinity)).toEqual(["nodeAffinity", "podAntiAffinity"]);
  const [members, http] = objects.all.filter(({ kind }) => kind === "Service");
  expect(members.spec.type).toBeUndefined();
  expect(http).toMatchObject({
    metadata: { annotations: { balancer: "internal" } },
    spec: { type: "LoadBalancer" },
  });
  const protocolsOf = ({ spec }) =>
    spec.ports.map(({ name, appProtocol }) => `${name} ${appProtocol}`).join();
  expect([members, http].map(protocolsOf)).toEqual([
    "native tcp,peer tcp,etcd tcp,metrics http",
    "http https,etcd tcp",
  ]);
});

test("the NetworkPolicy admits the namespace or the given clients, but not to the port for members", async () => {
  const rulesOf = async (from) =>
    (await renderChart({ ...everything, networkPolicy: { enabled: true, from } })).NetworkPolicy.spec.ingress;
  const ports = [5001, 8001, 2379, 2381].map((port) => ({ port }));
  expect((await rulesOf([])).at(-1)).toEqual({ from: [{ podSelector: {} }], ports });
  const from = [{ namespaceSelector: { matchLabels: { team: "shop" } } }];
  expect(await rulesOf(from)).toEqual([
    { from: [{ podSelector: { matchLabels: { "app.kubernetes.io/name": "kvraft" } } }] },
    {
      from: [{ podSelector: { matchLabels: { "app.kubernetes.io/name": "kvraft-sync" } } }],
      ports: [{ port: 5001 }],
    },
    { from, ports },
  ]);
});

test("config.listen moves every port to IPv6", async () => {
  const { listen, peerListen, http, etcd, metrics } = configIn(
    await renderChart({ ...everything, config: { listen: "[::]:5001" } }),
  );
  expect([listen, peerListen, http.listen, etcd.listen, metrics.listen]).toEqual(
    [5001, 6001, 8001, 2379, 2381].map((port) => `[::]:${port}`),
  );
});

test("a further host name keeps those of the Service, and another cluster domain changes no member's address", async () => {
  const config = { http: { hosts: ["kv.example.org", "http"] } };
  const { http, servers } = configIn(await renderChart({ image, config, clusterDomain: "corp.test" }));
  expect(http.hosts.join()).toBe("http,http.kvraft,http.kvraft.svc,http.kvraft.svc.corp.test,kv.example.org");
  expect(servers).toEqual(configIn(await renderChart({ image })).servers);
});

test("as a dependency, the chart obeys enabled, and leaves the ids to OpenShift", async () => {
  const options = { chart: await parentChart(), release: "shop" };
  expect((await renderChart({ kvraft: { enabled: false } }, options)).all).toEqual([]);
  const podSecurityContext = { runAsUser: null, runAsGroup: null, fsGroup: null };
  const objects = await renderChart({ kvraft: { enabled: true, image, podSecurityContext } }, options);
  expect(podIn(objects).securityContext).toEqual({
    runAsNonRoot: true,
    fsGroupChangePolicy: "OnRootMismatch",
    seccompProfile: { type: "RuntimeDefault" },
  });
});

test("fullnameOverride names every object, and the alerts still find the job", async () => {
  const objects = await renderChart({ ...everything, fullnameOverride: "db" });
  expect(objects.all.filter(({ metadata }) => !/^db(-|$)/.test(metadata.name))).toEqual([]);
  expect(configIn(objects).servers[0].ip).toBe("db-0.db-members.kvraft.svc");
  expect(objects.ServiceMonitor.spec.endpoints[0].relabelings[0].replacement).toBe("kvraft/db-kvraft");
});

test("a drill restores with the key and the S3 server of the backups, and makes no backup", async () => {
  const backup = { keySecret: "key", endpoint: "http://127.0.0.1:1", region: "eu" };
  const objects = await renderChart({ image, backup, restore: { from: "s3://bucket/prefix" } });
  expect(configIn(objects).backup).toBeUndefined();
  const [{ args, volumeMounts }] = podIn(objects).initContainers;
  const { mountPath } = volumeMounts.find(({ name }) => name === "backup");
  expect(args.slice(4, -2)).toEqual([
    `--backup-key=${mountPath}/backup.key`,
    `--s3-endpoint=${backup.endpoint}`,
    "--s3-region=eu",
  ]);
});

test("with only the defaults of the previous release, as under --reuse-values, the chart renders the same objects", async () => {
  const chart = `${temporaryDirectory()}/kvraft`;
  await $`cp -rL ops/helm/kvraft ${chart} && cp ${await chartOf(previousRelease)}/values.yaml ${chart}`;
  for (const values of [{ image }, { ...everything, podSecurityContext: { runAsUser: 7 } }])
    expect(await templateOf(values, { chart })).toBe(await templateOf(values));
});

test("the chart's README lists each value with its default", () => {
  const rows = readFileSync("ops/helm/kvraft/README.md", "utf8").matchAll(/^\| `(\S+)` \| (.*?) \|/gm);
  const listed = Object.fromEntries(Array.from(rows, ([, name, text]) => [name, text]));
  const rowsOf = (values, prefix = "") =>
    Object.entries(values).flatMap(([key, value]) => {
      const name = prefix + key;
      if (typeof value === "object" && value !== null && Object.keys(value).length > 0)
        return name in listed ? [[name, expect.any(String)]] : rowsOf(value, `${name}.`);
      return [[name, `\`${(typeof value === "string" && value) || JSON.stringify(value)}\``]];
    });
  expect(listed).toEqual(
    Object.fromEntries(rowsOf(parse(readFileSync("ops/helm/kvraft/values.yaml", "utf8")))),
  );
});

test.each([
  [{ config: { listen: "[::]:5002" } }, "/config/listen"],
  [{ image: { ...image, digest: "abc" } }, "/image/digest"],
  [{ fullnameOverride: "my.db" }, "must begin with a letter"],
  [{ image: { repository: "" } }, "image.repository is empty"],
  [{ replicaCount: 5 }, "replicaCount"],
  [{ tls: { enabled: true } }, "enabled"],
  [{ replicas: 0 }, "/replicas"],
  [{ config: { dataDir: "/tmp" } }, "dataDir"],
  [{ backup: { to: "/tmp/backups" } }, "/backup/to"],
  [{ backup: { keySecret: "key" } }, "set backup.to"],
  [{ auth: { clientCertificates: "required" } }, "set tls.secret"],
  [{ secure: false, tls: { secret: "tls" }, clusterKeySecret: "key" }, "remove clusterKeySecret"],
  [{ auth: { rootPasswordSecret: "root" } }, "remove auth.rootPasswordSecret"],
  [{ secure: false, protocols: ["native", "http"] }, "remove protocols"],
  [{ secure: "false" }, "/secure"],
  [{ config: { secure: false } }, "secure"],
  [{ prometheusRule: { enabled: true } }, "set serviceMonitor.enabled"],
])("the values %j are refused", async (values, reason) => {
  await expect(templateOf({ image, ...values })).rejects.toThrow(reason);
});

test("a tag with a digest gives a valid label", async () => {
  const { all } = await renderChart({ image: { ...image, tag: `0.11.0@sha256:${"a".repeat(64)}` } });
  const versions = all.flatMap(({ metadata }) => metadata.labels?.["app.kubernetes.io/version"] ?? []);
  expect(new Set(versions)).toEqual(new Set(["0.11.0"]));
});
