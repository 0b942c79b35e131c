import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { failureOf, prefix } from "../../etcd/clients.ts";
import { newPath } from "../etcd-snapshots.ts";
import { background, goProgram } from "../programs.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, quick, recordAt } from "./standbys.ts";

// Goal: what people report of copies of etcd does not happen to a standby. etcd's own tools are the control.

afterAll(cleanUp);

/** An etcd with two copies: one by `etcdctl make-mirror`, and a standby. */
async function startCopies() {
  const stack = new AsyncDisposableStack();
  const [etcd, target] = (await Promise.all([0, 1].map(() => RealEtcd.start({ flags: quick })))).map((each) =>
    stack.use(each),
  );
  const standby = stack.use(await EtcdStandby.of(etcd));
  const [source, mirror, copy] = [etcd.client(), target.client(), standby.grpc()];
  const command = [await goProgram("etcdctl"), `--endpoints=${etcd.urls}`, "make-mirror", target.urls[0]];
  let marks = 0;
  const copies = {
    source,
    mirror,
    copy,
    standby,
    tool: undefined,
    startTool: () => {
      copies.tool = stack.use(background(command));
    },
    /** Waits until the mirror has all earlier writes. */
    async settle() {
      const key = `~mark${marks++}`;
      await source.call("Put", { key });
      await until("the mirror has the mark", () => recordAt(mirror, key), 60_000, copies.tool.log);
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
  copies.startTool();
  await copies.settle();
  return copies;
}

test("a heartbeat's key keeps its lease, and ends after a failover", async () => {
  await using copies = await startCopies();
  const { source, mirror, copy, standby } = copies;
  const { ID } = await source.call("LeaseGrant", { TTL: 600 });
  await source.call("Put", { key: "alive", lease: ID });
  await copies.settle();
  expect([(await recordAt(mirror, "alive")).lease, (await recordAt(copy, "alive")).lease]).toEqual([0n, ID]);
  await standby.standby("promote --yes");
  await copy.call("LeaseRevoke", { ID });
  expect(await recordAt(copy, "alive")).toBeUndefined();
});

test("a deletion while the copy is stopped arrives after its start", async () => {
  await using copies = await startCopies();
  const { source, mirror, copy, standby } = copies;
  await source.call("Put", { key: "gone" });
  await copies.settle();
  await Promise.all([copies.tool.kill(), standby.kill9(0)]);
  await source.call("DeleteRange", { key: "gone" });
  copies.startTool();
  standby.restart(0);
  await copies.settle();
  expect([await recordAt(mirror, "gone"), await recordAt(copy, "gone")]).toEqual([
    expect.anything(),
    undefined,
  ]);
});

test("the copy drops the history that etcd has compacted", async () => {
  await using copies = await startCopies();
  const { source, mirror, copy } = copies;
  for (let count = 0; count < 10; count++) await source.call("Put", { key: "k" });
  await copies.settle();
  await source.call("Compact", { revision: 10 });
  const oldRead = (client) => failureOf(recordAt(client, "k", { revision: 5, serializable: true }));
  await until("the standby has compacted", async () => (await oldRead(copy)).includes("compacted"));
  expect(await oldRead(mirror)).toBe("no error");
});

test("a deletion of more keys than a transaction takes is one revision", async () => {
  await using copies = await startCopies();
  const { source, mirror, copy } = copies;
  for (let at = 0; at < 300; at++) await source.call("Put", { key: `k/${at}` });
  await copies.settle();
  await recordAt(copy, "k");
  const watches = await Promise.all([mirror, copy].map((client) => client.watch(prefix("k"))));
  await source.call("DeleteRange", prefix("k"));
  for (const watch of watches)
    await watch.until("all deletions have come", () => watch.events().length === 300);
  expect(watches.map((watch) => new Set(watch.events().map(({ kv }) => kv.modRevision)).size)).toEqual([
    3, 1,
  ]);
});

test("an etcd that is out of space is followed, and its alarm does not move", async () => {
  await using etcd = await RealEtcd.start({ flags: [...quick, "--quota-backend-bytes=1000000"] });
  const source = etcd.client();
  const put = (client) => failureOf(client.call("Put", { key: "k", value: Buffer.alloc(100_000) }));
  await until("etcd is full", async () => (await put(source)).includes("space exceeded"));
  await using standby = await EtcdStandby.of(etcd, { standby: { forward: true } });
  const copy = standby.grpc();
  expect(await put(copy)).toBe("etcdserver: mvcc: database space exceeded");
  await copy.call("DeleteRange", { key: "k" });
  const snapshot = newPath();
  await etcd.ctl(`snapshot save ${snapshot}`);
  await standby.standby("promote --yes");
  expect([await put(copy), (await copy.call("Alarm")).alarms]).toEqual(["no error", []]);
  await using restored = await RealEtcd.start({ flags: quick });
  await restored.restore(snapshot);
  expect(await put(restored.client())).toContain("space exceeded");
});
