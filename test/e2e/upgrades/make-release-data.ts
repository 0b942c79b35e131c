/**
 * `bun test/e2e/upgrades/make-release-data.ts` lets dist/kvraft write the data directories, the backup and the chains of the
 * present version into `releases`. releases.test.ts says what they hold. Run it only until that version is released.
 */
import { cpSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { version } from "../../../package.json";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { awaitSaved } from "../backups/saved.ts";
import { incrementOnce, releases } from "../release-data.ts";

const tenYearsMs = 3650 * 86_400_000;

try {
  const made = temporaryDirectory();
  await using cluster = await Cluster.start({
    nodes: 1,
    etcd: {},
    backup: { to: join(made, "chain"), continuous: "1s" },
  });
  const client = cluster.client({ timeoutMs: 60_000 });
  await client.purge();
  await awaitSaved(client, 1);
  const keyFile = join(made, "backup.key");
  await cluster.cli(["snapshot", "keygen", keyFile]);
  await using standby = await Cluster.start({
    nodes: 1,
    backup: { to: join(made, "encrypted-chain"), continuous: "1s", keyFile },
    settings: { standby: { of: `kvraft://127.0.0.1:${cluster.ports[0]}` } },
  });
  const saver = standby.client({ timeoutMs: 60_000 });
  await awaitSaved(saver, 1);
  const awaitBoth = (revision) => Promise.all([client, saver].map((each) => awaitSaved(each, revision)));
  const keep = (of: Cluster, name: string) =>
    cpSync(of.dataDir(0), join(made, name), {
      recursive: true,
      filter: (path) => !/\/(LOCK|reserve-\w+)$/.test(path),
    });
  await client.batch([1, 2, 3, 4, 5].map((n) => ({ type: "put", key: `key${n}`, value: `value${n}` })));
  for (const value of ["hello", "hello, world"]) await client.put("greeting", value);
  await client.put("bytes", Uint8Array.of(0, 1, 254, 255, 10));
  await client.put("again", "first life");
  for (const key of ["again", "key3"]) await client.delete(key);
  await client.put("again", "born again");
  await client.users.add("anna", null);
  await client.users.add("berta", "the older password");
  await client.users.rotatePassword("berta", "the newer password");
  await incrementOnce(client, "stored");
  await client.put("expiring", "1", { ttlMs: tenYearsMs });
  const lease = await client.leases.grant({ id: "00000000000000ab", ttlMs: tenYearsMs });
  await awaitBoth(await client.put("leased", "1", { lease }));
  const saved = await cluster.cli(["snapshot", "save", join(made, "backup.kvraft")]);
  if (saved.code !== 0) throw new Error(saved.stderr);

  await standby.kill9(0);
  keep(standby, "standby-folder");
  standby.restart(0);
  await cluster.stop(0);
  cluster.restart(0);
  await client.delete("key5");
  await incrementOnce(client, "logged");
  await incrementOnce(client, "greeting").catch(() => {});
  await client.users.add("carla", "the older password");
  await client.users.rotatePassword("carla", "the newer password");
  await fetch(`${cluster.etcdUrls[0]}/v3/kv/put`, {
    method: "POST",
    body: JSON.stringify({ key: btoa("tagged") }),
  });
  await awaitBoth(await client.put("later", "only in the log"));
  await cluster.kill9(0);
  keep(cluster, "folder");
  await standby.stop(0);

  mkdirSync(join(releases, version), { recursive: true });
  for (const name of [
    "folder",
    "standby-folder",
    "backup.kvraft",
    "chain",
    "encrypted-chain",
    "backup.key",
  ]) {
    rmSync(join(releases, version, name), { recursive: true, force: true });
    cpSync(join(made, name), join(releases, version, name), { recursive: true });
  }
} finally {
  await cleanUp();
}
