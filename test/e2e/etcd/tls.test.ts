import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { enableUsers } from "../cluster-security.ts";
import { etcd3Of } from "./clients.ts";

afterAll(cleanUp);

test("with TLS, the name in a certificate is the user, and other clients are refused", async () => {
  const [ca, otherCa] = [await TestCa.make(temporaryDirectory()), await TestCa.make(temporaryDirectory())];
  await using cluster = await Cluster.start({
    nodes: 1,
    etcd: {},
    tls: await ca.server(["root", "localhost", "127.0.0.1"]),
  });
  await enableUsers(cluster, "work/");
  // TLS names no server by its IP address.
  const hosts = cluster.etcdUrls[0]!.replace("127.0.0.1", "localhost");
  const clientWith = (files) => {
    const own = files && { certChain: readFileSync(files.cert), privateKey: readFileSync(files.key) };
    return etcd3Of(cluster, 0, { hosts, credentials: { rootCertificate: readFileSync(ca.ca), ...own } });
  };
  using worker = clientWith(await ca.client("worker"));
  await worker.put("work/a").value("1");
  expect(await cluster.client().get("work/a")).toBe("1");
  await expect(worker.get("secret").string()).rejects.toThrow("permission denied");
  await expect(worker.getUsers()).rejects.toThrow("permission denied");
  using root = clientWith(cluster.tls);
  expect((await root.getUsers()).map(({ name }) => name)).toEqual(["root", "worker"]);
  using unknown = clientWith(await ca.client("nobody"));
  await expect(unknown.get("work/a").string()).rejects.toThrow("permission denied");

  using forged = clientWith(await otherCa.client("root"));
  using nameless = clientWith(undefined);
  using plain = etcd3Of(cluster, 0, { hosts: cluster.etcdAddress(0) });
  for (const client of [forged, nameless, plain])
    await expect(client.put("work/a").value("2").exec()).rejects.toThrow(/UNAVAILABLE/);
  expect(await worker.get("work/a").string()).toBe("1");

  await cluster.client().users.delete("worker");
  await expect(worker.get("work/a").string()).rejects.toThrow("permission denied");
});
