import { expect, test } from "bun:test";
import { parseAllDocuments } from "yaml";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

const objects = parseAllDocuments(await Bun.file("ops/kubernetes/kvraft.yml").text()).map((each) =>
  each.toJS(),
);
const firstOf = (kind: string) => objects.find((object) => object.kind === kind);

test("each object fits its schema of Kubernetes", async () => {
  expect(objects).toHaveLength(5);
  for (const object of objects) {
    const { [object.kind]: Model } = await import(`kubernetes-models/${object.apiVersion}/${object.kind}`);
    new Model(object).validate();
    expect(() => new Model({ ...object, metadata: { name: 1 } }).validate()).toThrow();
  }
});

test("each pod finds itself in the one configuration, under its name in DNS, with its ports and its volume", async () => {
  const { metadata, spec } = firstOf("StatefulSet");
  const {
    containers: [container],
    securityContext,
  } = spec.template.spec;
  expect(firstOf("Service")).toMatchObject({
    metadata: { name: spec.serviceName },
    spec: { clusterIP: "None", publishNotReadyAddresses: true },
  });
  expect(await Bun.file("ops/container/Containerfile").text()).toContain(
    `ARG RUN_AS=${securityContext.runAsUser}:`,
  );
  for (const place of [0, 1, 2]) {
    const pod = `${metadata.name}-${place}`;
    const { config, warnings } = parseServerConfig(
      firstOf("ConfigMap").data["kvraft.yml"],
      "kvraft.yml",
      new GivenSettings({}, new Map(), pod),
    );
    expect([config.me, config.servers.length, warnings]).toEqual([place, spec.replicas, []]);
    expect(config.servers[place]!.host).toBe(`${pod}.${spec.serviceName}.${metadata.namespace}.svc`);
    expect(container.ports).toMatchObject([
      { containerPort: config.listen?.port },
      { containerPort: config.http?.listen.port },
    ]);
    expect(config.dataDir).toStartWith(`${container.volumeMounts[0].mountPath}/`);
  }
});

test("a pod can write to /tmp, which a backup over HTTP needs", () => {
  const [container] = firstOf("StatefulSet").spec.template.spec.containers;
  expect(container.volumeMounts).toContainEqual({ name: "temporary", mountPath: "/tmp" });
});

test("two pods never share a node, also while another node is drained", () => {
  const { selector, template } = firstOf("StatefulSet").spec;
  expect(template.metadata.labels).toMatchObject(selector.matchLabels);
  expect(template.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution).toEqual([
    { topologyKey: "kubernetes.io/hostname", labelSelector: selector },
  ]);
});

test("the volume holds the quota twice", () => {
  const given = new GivenSettings({}, new Map(), "kvraft-0");
  const { limits } = parseServerConfig(firstOf("ConfigMap").data["kvraft.yml"], "kvraft.yml", given).config;
  const { storage } = firstOf("StatefulSet").spec.volumeClaimTemplates[0].spec.resources.requests;
  expect(limits.quotaBytes).toBeWithin(1, (storage.replace("Gi", "") * 2 ** 30) / 2);
});
