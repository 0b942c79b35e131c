// Goal: behind a service mesh that takes the members' port for HTTP, the log of a new cluster names that cause.
import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

afterAll(cleanUp);

test("a proxy that answers in HTTP is named, although nothing listened there before", async () => {
  await using cluster = new Cluster({ nodes: 2 });
  cluster.restart(0);
  await until("the port is reported closed", () => cluster.logOf(0).includes("nothing listens there"));
  using _ = Bun.listen({
    hostname: "127.0.0.1",
    port: cluster.ports[1],
    socket: { data: (socket) => void socket.end("HTTP/1.1 400 Bad Request\r\n\r\n") },
  });
  await until("the proxy is reported", () => cluster.logOf(0).includes("speaks HTTP"));
  expect(cluster.logOf(0)).toContain("let a proxy or service mesh pass it on as TCP");
});
