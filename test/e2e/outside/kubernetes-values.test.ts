import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { parse, parseAllDocuments } from "yaml";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { configMap, Kubernetes, thingDefinition } from "./kubernetes.ts";

// Goal: `get --decode` reads all that a real API server stores, and agrees with what that server says about it.

afterAll(cleanUp);

const owner = { apiVersion: "apps/v1", kind: "ReplicaSet", name: "web", uid: "1", controller: true };
const objects = [
  { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: "default" } },
  { apiVersion: "v1", kind: "Secret", metadata: { name: "login" }, stringData: { password: "open-sesame" } },
  {
    ...configMap("settings", { "app.conf": "port 80\nname größe\n", color: "\x1b[31m" }),
    binaryData: { blob: "/wA=" },
  },
  {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name: "web",
      labels: { app: "web" },
      finalizers: ["example.com/keep"],
      ownerReferences: [owner],
    },
    spec: { containers: [{ name: "nginx", image: "nginx:1.27", ports: [{ containerPort: 8080 }] }] },
  },
  thingDefinition,
];
const keys = {
  encrypted: "/registry/serviceaccounts/default/default",
  secret: "/registry/secrets/default/login",
  configMap: "/registry/configmaps/default/settings",
  pod: "/registry/pods/default/web",
  json: "/registry/apiextensions.k8s.io/customresourcedefinitions/things.example.com",
};

test("every value of an API server is decoded, whatever its kind", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd: {} });
  cluster.servers[0].start();
  await cluster.awaitLeader();
  const encryption = join(cluster.directory, "encryption.json");
  const providers = [{ aescbc: { keys: [{ name: "key1", secret: randomBytes(32).toString("base64") }] } }];
  const resources = [{ resources: ["serviceaccounts"], providers }];
  await Bun.write(
    encryption,
    JSON.stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "EncryptionConfiguration", resources }),
  );
  const kube = await Kubernetes.make();
  await using _ = await kube.startApiServer(
    cluster.etcdUrls,
    undefined,
    `--encryption-provider-config=${encryption}`,
  );
  await kube.kubectl(
    "apply --validate=false -f -",
    JSON.stringify({ apiVersion: "v1", kind: "List", items: objects }),
  );
  if (process.env["UPDATE"]) {
    await using client = cluster.client();
    const saved = {};
    for (const [name, key] of Object.entries(keys)) saved[name] = (await client.getBytes(key)).toBase64();
    await Bun.write("test/unit/protocols/json/kubernetes-values.json", `${JSON.stringify(saved, null, 2)}\n`);
  }

  const decode = async (...words) => (await cluster.cli(["get", "--decode", ...words])).stdout;
  const text = await decode("--prefix", "/registry/");
  const documents = parseAllDocuments(text);
  expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
  const all = documents.map((document) => document.toJS());
  expect(all.filter(({ metadata, encrypted }) => !metadata && !encrypted)).toEqual([]);
  expect(new Set(all.map(({ kind }) => kind)).size).toBeGreaterThan(12);
  expect(text).not.toContain("open-sesame");

  const pod = await (await kube.request("GET", "/api/v1/namespaces/default/pods/web")).json();
  const { metadata } = parse(await decode(keys.pod));
  for (const entry of metadata.managedFields) entry.fieldsV1 = JSON.parse(entry.fieldsV1);
  expect(metadata).toEqual({ ...pod.metadata, resourceVersion: undefined });
}, 600_000);
