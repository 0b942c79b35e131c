import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { parseAddress } from "../../../src/address/address.ts";
import { hostsOf } from "../../../src/env/net/resolver.ts";
import { namesToAsk, parseResolverConfig } from "../../../src/env/net/resolver-config.ts";
import { checkHost } from "../../../src/protocols/http/browser-guard.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test("a name with a final dot skips the search list, and is otherwise the name without it", () => {
  const { host } = parseAddress("DB2.corp.test.:5001")!;
  expect(namesToAsk(parseResolverConfig("search a.test\noptions ndots:5"), host)).toEqual(["db2.corp.test"]);
  expect(hostsOf("127.0.0.2 db2.corp.test", host)).toEqual(["127.0.0.2"]);
  expect(() => checkHost({ headers: new Headers({ host }) }, ["db2.corp.test"])).not.toThrow();
  for (const text of [".:1", "db..:1", "127.0.0.1.:1"]) expect(parseAddress(text)).toBeUndefined();
});

test("members and clients with TLS find each other by such a name", async () => {
  await using cluster = new Cluster({ nodes: 2 });
  const run = (line: string) => kvraft(line.split(" "), { cwd: cluster.directory, timeoutMs: 60_000 });
  for (const line of ["cert ca", "cert server localhost."])
    expect(await run(line)).toMatchObject({ code: 0 });
  const [ca, cert, key] = ["ca.crt", "localhost.crt", "localhost.key"].map(
    (name) => `${cluster.directory}/certs/${name}`,
  );
  const servers = freePorts(2).map((peerPort, at) => ({
    ip: "localhost.",
    port: cluster.ports[at],
    peerPort,
  }));
  for (const [me, server] of cluster.servers.entries()) {
    const config = {
      me,
      servers,
      dataDir: cluster.dataDir(me),
      tls: { cert, key },
      peerTls: { ca, cert, key },
    };
    writeFileSync(server.configPath, JSON.stringify(config));
    server.start();
  }
  const outcome = await run(`put a 1 -e localhost.:${cluster.ports[0]} --cacert ${ca} --timeout 30s`);
  expect(outcome, cluster.logOf(0)).toMatchObject({ code: 0, stderr: "" });
});
