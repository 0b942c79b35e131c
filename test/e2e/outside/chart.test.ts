import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { $ } from "bun";
import { parse, parseAllDocuments } from "yaml";
import { version } from "../../../package.json";
import { binary } from "../binary.ts";
import { cleanUp, temporaryFolder } from "../processes.ts";
import { installHelm, packChart, renderChart, templateOf } from "./artifacts.ts";
import { outputOf, run } from "./programs.ts";
import { programOf, released } from "./release-programs.ts";

// Goal: the Helm chart renders valid objects, which can be upgraded and rolled back. Its pods run in image.test.ts,
// statefulset.test.ts and test/machines/kubernetes.test.ts.

afterAll(cleanUp);

const image = { repository: "registry.example.org/kvraft" };
const everything = {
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
};

test("the plain manifests are the chart's; if not, run this test with UPDATE=1", async () => {
  const path = "ops/kubernetes/kvraft.yml";
  const rendered = await templateOf({ image, rejoin: false });
  const text = `# Three servers in the namespace kvraft. Replace the image with yours; docs/reference/deployment.md explains the setup.
# Written from ops/helm/kvraft by: UPDATE=1 make test-outside ONLY=chart
${rendered.replace(/^# Source: .*\n|^\n/gm, "").replace(/^---\n/, "")}`;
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
    Bun.deepEquals(metadata.labels, ServiceMonitor.spec.selector.matchLabels),
  );
  const [{ port, relabelings }] = ServiceMonitor.spec.endpoints;
  expect(scraped).toMatchObject([{ kind: "Service", spec: { publishNotReadyAddresses: true } }]);
  expect(scraped[0].spec.ports).toContainEqual({ name: port, port: 2381 });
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

test("with all features, this release and 0.9.0 accept the configuration and the variables", async () => {
  const { ConfigMap, StatefulSet } = await renderChart(everything);
  const cwd = temporaryFolder();
  await $`${binary} cert ca --dir . && ${binary} cert server --dir . kvraft-0 kvraft-0.members.kvraft.svc
    mv kvraft-0.crt tls.crt && mv kvraft-0.key tls.key && ${binary} snapshot keygen backup.key`
    .cwd(cwd)
    .quiet();
  const here = (text) => text.replace(/\/etc\/kvraft-\w+|\/var\/lib\/kvraft/g, cwd);
  writeFileSync(`${cwd}/kvraft.yml`, here(ConfigMap.data["kvraft.yml"]));
  writeFileSync(`${cwd}/password`, "secret");
  const variables = StatefulSet.spec.template.spec.containers[0].env.map(({ name, value }) => [
    name,
    here(value),
  ]);
  const env = { ...Object.fromEntries(variables), AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "b" };
  for (const program of [binary, await programOf("0.9.0")]) {
    const outcome = await run([program, "server", "--check-config", "kvraft.yml", "--me", "0"], { cwd, env });
    expect(outcome).toEqual({ status: 0, stdout: "OK\n", stderr: "" });
  }
});

test("no value and no version changes what Kubernetes forbids to change in the StatefulSet of 0.9.0", async () => {
  const file = await $`git show ${released["0.9.0"].commit}:ops/kubernetes/kvraft.yml`.text();
  const old = parseAllDocuments(file).map((document) => document.toJS());
  const fixedOf = (objects) => {
    const { replicas, template, ...fixed } = objects.find(({ kind }) => kind === "StatefulSet").spec;
    return fixed;
  };
  const namesOf = (objects) => objects.map(({ kind, metadata }) => `${kind}/${metadata.name}`).sort();
  const configOf = (objects) => parse(objects.find(({ kind }) => kind === "ConfigMap").data["kvraft.yml"]);
  const { all } = await renderChart({ image });
  expect([namesOf(all), configOf(all)]).toEqual([namesOf(old), configOf(old)]);
  for (const objects of [all, (await renderChart(everything)).all])
    expect(fixedOf(objects)).toEqual(fixedOf(old));
});

test("empty volumes form no cluster: rejoin is the default, and the chart has no hook, job or generated secret", async () => {
  const { StatefulSet } = await renderChart({ image });
  expect(StatefulSet.spec.template.spec.containers[0].env).toEqual([
    { name: "KVRAFT_REJOIN", value: "true" },
  ]);
  const text = await templateOf(everything);
  expect(text).not.toMatch(/helm\.sh\/hook|kind: (Job|CronJob|Pod|Secret)$|lifecycle:/m);
  expect(await templateOf(everything)).toBe(text);
});

test("a change of the configuration restarts the pods", async () => {
  const metadataOf = async (config) =>
    (await renderChart({ image, config })).StatefulSet.spec.template.metadata;
  expect(await metadataOf({ logLevel: "debug" })).not.toEqual(await metadataOf({}));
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

test.each([
  [{ image: { repository: "" } }, "image.repository is empty"],
  [{ replicaCount: 5 }, "replicaCount"],
  [{ tls: { enabled: true } }, "enabled"],
  [{ replicas: 0 }, "/replicas"],
  [{ config: { dataDir: "/tmp" } }, "dataDir"],
  [{ backup: { to: "/tmp/backups" } }, "/backup/to"],
  [{ backup: { keySecret: "key" } }, "set backup.to"],
  [{ auth: { clientCertificates: "required" } }, "set tls.secret"],
  [{ tls: { secret: "tls" }, clusterKeySecret: "key" }, "remove clusterKeySecret"],
  [{ prometheusRule: { enabled: true } }, "set serviceMonitor.enabled"],
])("the values %j are refused", async (values, reason) => {
  await expect(templateOf({ image, ...values })).rejects.toThrow(reason);
});
