import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { background, goProgram, outputOf, run } from "../programs.ts";
import { startMovableName } from "./movable-name.ts";

// Goal: etcd's Go client keeps its watch and its lock when a kvraft hands over to its standby.

afterAll(cleanUp);

test("a Go client whose address is led to the new primary keeps its watch and its lock", async () => {
  const etcdctl = await goProgram("etcdctl");
  await using east = await Cluster.start({ nodes: 1, etcd: {} });
  await using west = await Cluster.start({
    nodes: 1,
    etcd: {},
    settings: { standby: { of: `kvraft://${east.endpoints}` } },
  });
  using name = startMovableName(east.etcdUrls[0]);
  const at = (endpoints, words) => [etcdctl, `--endpoints=${endpoints}`, ...words.split(" ")];
  await using watch = background(at(name.address, "watch k --rev=1"));
  await using holder = background(at(name.address, "lock l --ttl=5"));
  await outputOf(at(east.etcdUrls, "put k before"));
  await until("both run", () => watch.log().includes("before") && holder.log().includes("l/"));

  name.target = west.etcdUrls[0];
  expect(await west.cli(["standby", "promote", "--yes"])).toMatchObject({ code: 0 });
  // A client that has both addresses sends nothing to the fenced cluster.
  for (const value of ["a", "b", "c", "d"])
    await outputOf(at([...east.etcdUrls, ...west.etcdUrls], `put k ${value}`));
  await until("the watch has gone on", () => watch.log().includes("\nd\n"), 60_000, watch.log);
  expect(watch.log().match(/(?<=^PUT\nk\n).*/gm)).toEqual(["before", "a", "b", "c", "d"]);
  const rival = await run(["timeout", "8", ...at(west.etcdUrls, "lock l true")]);
  expect([rival.status, holder.child.exitCode]).toEqual([124, null]);
});
