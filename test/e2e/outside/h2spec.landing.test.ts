import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { makeClusterCertificate } from "../cluster-security.ts";
import { goProgram, outputOf } from "./programs.ts";

// Goal: the etcd port and the main port speak HTTP/2 and HPACK as the RFCs say, in the judgement of h2spec.

const h2spec = await goProgram("h2spec");
afterAll(cleanUp);

test.each(["etcd", "main"])(
  "the %s port passes all cases of h2spec over TLS",
  async (name) => {
    const tls = await makeClusterCertificate();
    await using cluster = await Cluster.start({
      nodes: 1,
      etcd: {},
      tls,
      settings: { protocols: ["native", "http", "etcd"] },
    });
    const port = name === "etcd" ? new URL(cluster.etcdUrls[0]!).port : cluster.ports[0];
    const output = await outputOf([
      h2spec,
      `-port=${port}`,
      `-path=${name === "etcd" ? "/version" : "/v1/kv"}`,
      `-cert=${tls.cert}`,
      `-key=${tls.key}`,
    ]);
    expect(output).toContain("146 tests, 146 passed, 0 skipped, 0 failed");
    expect(cluster.logOf(0)).not.toContain("bug in kvraft");
  },
  300_000,
);
