import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test("a script's command waits for a server that starts later", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const put = cluster.cli(["--timeout", "30s", "put", "a", "1"]);
  await Bun.sleep(1000);
  cluster.restart(0);
  expect(await put).toMatchObject({ stdout: "OK\n", stderr: "", code: 0 });
}, 90_000);
