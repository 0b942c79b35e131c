// Goal: in an outage, an operator can inspect a standby's data, and no watch there stays silent.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { GrpcClient } from "../etcd/clients.ts";
import { awaitTrouble, killAll, patient, Sites, says, startAll, wipe, withHttp } from "./sites.ts";

afterAll(cleanUp);

const age = /^this answer is at most \d+ ms.* old, and is of revision \d+\n$/;

test("stale reads show a standby without its source, and after a halt its watches end with the cause", async () => {
  await using sites = new Sites({}, { etcd: {} });
  const { source, standby } = sites;
  const url = withHttp(standby);
  const { atSource, atStandby } = await sites.start();
  const from = await atSource.put("later", "2");
  await atStandby.get("later");
  const expectStaleReads = async () => {
    const stderr = expect.stringMatching(age);
    expect(await standby.cli(["list", "--stale"])).toMatchObject({
      code: 0,
      stdout: "later\t2\nseeded\t1\n",
      stderr,
    });
    expect(await standby.cli(["get", "--prefix", "s", "--stale"])).toMatchObject({
      code: 0,
      stdout: "1\n",
      stderr,
    });
    const exported = await standby.cli(["export", "--stale", "--format", "json"]);
    expect([JSON.parse(exported.stdout), exported.stderr]).toEqual([{ later: "2", seeded: "1" }, stderr]);
    const first = await fetch(`${url}/v1/kv?stale=1&limit=1`);
    // A source counts as unreachable only after seconds of silence.
    expect(Number(first.headers.get("Kvraft-Age-Ms"))).toBeGreaterThan(1000);
    const { next, revision } = await first.json();
    expect(await (await fetch(url + next)).json()).toMatchObject({ revision, records: [{ key: "seeded" }] });
  };

  using watch = atStandby.watch({ ...patient, prefix: "" });
  await watch.started;
  await using cache = await atStandby.cache({ prefix: "" });
  using grpc = new GrpcClient(new URL(standby.etcdUrls[0]).host);
  const etcdWatch = await grpc.watch({ key: "later" });
  const stream = await fetch(`${url}/v1/watch?key=later`);
  const command = standby.cli(["watch", "later", "--from", `${from}`]);
  await killAll(source);
  await awaitTrouble(standby, "unreachable");
  await expectStaleReads();

  await wipe(source);
  startAll(source);
  const cause = "promote --force";
  const message = expect.stringContaining(cause);
  await expect(Array.fromAsync(watch)).rejects.toMatchObject({
    outcome: "refused",
    code: "ErrStandby",
    message,
  });
  expect(await etcdWatch.response(1)).toMatchObject({ canceled: true, cancelReason: message });
  expect(await etcdWatch.ended).toEqual({ code: 14, details: message });
  const resumed = await grpc.watch({ key: "later", startRevision: from });
  expect(resumed.responses).toMatchObject([{ created: true, canceled: true, cancelReason: message }]);
  expect(await stream.text()).toMatch(/event: failure\ndata: .*ErrStandby.*promote --force/);
  const ended = { ...says(4, cause), stdout: `${from}\tput\tlater\t2\n` };
  expect(await command).toMatchObject(ended);
  // A new watch still gets the changes that have arrived.
  expect(await standby.cli(["watch", "later", "--from", `${from}`])).toMatchObject(ended);
  expect((await fetch(`${url}/v1/watch?key=later&from=${from + 1}`)).status).toBe(421);
  expect(await standby.cli(["list"])).toMatchObject(says(4, "Only stale reads are possible"));
  await expectStaleReads();

  // A cache only waits, and goes on when the halt is over.
  await until("the cache knows that it is out of date", () => !cache.isCurrent);
  expect((await standby.cli(["standby", "promote", "--force", "--yes"])).stdout).toMatch(
    /^promoted: .*\nStop all servers of the old site now/m,
  );
  await atStandby.put("after", "3");
  await until("the cache follows again", () => cache.isCurrent && cache.get("after") === "3");
});

test("stale reads show a fenced cluster", async () => {
  await using sites = new Sites();
  const { atStandby } = await sites.start();
  await atStandby.standby.promote();
  expect(await sites.source.cli(["list"])).toMatchObject(says(4, "fenced"));
  const shown = { ...says(0, "of unknown age"), stdout: "seeded\t1\n" };
  expect(await sites.source.cli(["list", "--stale"])).toMatchObject(shown);
});
