import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { kvraft } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { GrpcClient } from "../../etcd/clients.ts";
import { compatibleReleases, programOf, rollbackReleases } from "../release-programs.ts";

// Goal: the command of an earlier release keeps working after the servers were upgraded. Method: the program of each
// release runs all commands that its own help lists against today's server.

afterAll(cleanUp);

/** The commands that talk to no server. */
const local = /^(dev|init|server|etcd|cert|doctor|auth reset|config|completion|man|licenses|version|help)\b/;

/** A command line, a part of its output, its input, and its exit status. Words in capitals are replaced. */
const steps = [
  ["put a 1", "OK"],
  ["get a", "1"],
  ["repl", "1", "get a\n"],
  ["snapshot save backup.kvraft", "saved 1 key"],
  ["snapshot inspect backup.kvraft", "whole"],
  ["snapshot list .", "backup.kvraft"],
  ["snapshot convert backup.kvraft etcd.db --format etcd", "saved 1 key"],
  ["snapshot restore backup.kvraft server1.yml --data-dir restored", "with 1 key"],
  ["snapshot keygen backup.key", "backup.key"],
  ["increment a 41", "42"],
  ["cas a 42 swapped", "OK"],
  ["list", "swapped"],
  ["txn", "swapped", "put b 1\nget a\n"],
  ["history a", "42"],
  ["watch a --from 3 --limit 1", "42"],
  ["rollback a --to 3 --yes", "1 key"],
  ["export", '"key":"b"'],
  ["import -", "1 key", '{"key":"c","value":"1"}\n'],
  ["undo 7 --yes", "1 key"],
  ["edit a", /changed/],
  ["compact", /^\d+\n/],
  ["expire a 1h", "OK"],
  ["ttl a", /^3\d{3}/],
  ["persist a", "OK"],
  ["delete a", /OK|1/],
  ["lease grant 1h", /^[0-9a-f]{16}/],
  ["lease renew LEASE", "OK"],
  ["lease list", /[0-9a-f]{16}/],
  ["lease show LEASE", "1h"],
  ["lease revoke LEASE", "OK"],
  ["lock job -- echo held", "held"],
  ["elect job me -- echo leads", "leads"],
  ["status", "leader"],
  ["health", /^healthy/],
  ["top --once", "3 of 3 members"],
  ["du", "(total)"],
  ["scrub", "sound"],
  ["form", "exists already"],
  ["standby verify", "follows no source", undefined, 4],
  ["standby promote --yes", "is no standby", undefined, 4],
  ["standby detach", /detached|no old primary/],
  ["upgrade status", /level/i],
  ["upgrade finalize --yes", /level/i],
  ["bench --seconds 1 --rate 20 --key-count 5", " 0 failed"],
  ["member list", "learner"],
  ["member add SECOND", "voter"],
  ["member promote SECOND", "voter"],
  ["member replace SECOND=THIRD", "no longer a member"],
  ["leader transfer THIRD", "127.0.0.1"],
  ["member remove FIRST", "no longer a member"],
  ["member sync THIRD --yes", "nothing was changed"],
  ["role add shop", "OK"],
  ["role grant shop read motd", "OK"],
  ["role list", "shop"],
  ["role show shop", "motd"],
  ["role revoke shop read motd", "OK"],
  ["role delete shop", "OK"],
  ["user add root", "OK", "first-secret\n"],
  ["user password root", "OK", "long-secret\n"],
  ["user grant root admin", "OK"],
  ["user list", "root"],
  ["user show root", "admin"],
  ["auth enable", "OK"],
  ["auth status --user root", "root"],
  ["auth disable --user root", "OK"],
  ["user revoke root admin", "OK"],
  ["user delete root", "OK"],
];

for (const version of process.env.SLOW === "1"
  ? compatibleReleases
  : ["0.2.0", "0.6.0", "0.8.0", ...rollbackReleases])
  test(`all commands of version ${version} work with today's servers`, async () => {
    await using cluster = await Cluster.start({ nodes: 1, timings: {} });
    for (const index of [cluster.add(), cluster.add()]) cluster.join(index, 0);
    await cluster.awaitEqual();
    const binary = await programOf(version);
    // From 0.10.0 on, the plain help names only the common commands.
    const asked = Bun.semver.order(version, "0.10.0") < 0 ? ["--help"] : ["help", "--all"];
    const help = (await kvraft(asked, { binary })).stdout.split("\nFlags")[0];
    const commands = help.match(/(?<=^ {2})[a-z]+( [a-z]+)?/gm).filter((name) => !local.test(name));
    const commandOf = (line) => commands.find((name) => `${line} `.startsWith(`${name} `));
    const known = steps.filter(([line]) => commandOf(line) !== undefined);
    expect(known.map(([line]) => commandOf(line)).sort()).toEqual(commands.toSorted());

    const words = { FIRST: cluster.address(0), SECOND: cluster.address(1), THIRD: cluster.address(2) };
    for (const [line, output, stdin, status = 0] of known) {
      const args = line.replace(/[A-Z]{5,}/g, (word) => words[word]).split(" ");
      const env = args.includes("--user") ? { KVRAFT_PASSWORD: "long-secret" } : { VISUAL: "true" };
      const { code, stdout, stderr } = await cluster.cli(args, { binary, stdin, env });
      expect(code, `${line}: ${stderr}`).toBe(status);
      expect(stdout + stderr, line).toMatch(output);
      if (line.startsWith("lease grant")) words.LEASE = stdout.trim();
    }
  }, 180_000);

/** Saves a backup, and returns its path with the outcome. */
async function saved(cluster, binary = undefined) {
  const path = `${temporaryDirectory()}/backup`;
  return { path, ...(await cluster.cli(["snapshot", "save", path], { binary })) };
}

function contentOf(path) {
  using file = new Database(path, { readonly: true });
  const tables = file
    .query("SELECT name FROM sqlite_schema WHERE type = 'table' AND name != 'backup'")
    .values();
  return Object.fromEntries(tables.map(([name]) => [name, file.query(`SELECT * FROM ${name}`).values()]));
}

test("each earlier release saves a whole backup that today's restores, or none if it does not know a kind of data", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  const client = cluster.client({ timeoutMs: 20_000 });
  const programs = await Array.fromAsync(compatibleReleases, async (version) => [
    version,
    await programOf(version),
  ]);
  const stateOf = async (grpc) => [
    (await grpc.call("Range", { key: "a", rangeEnd: "e" })).kvs,
    (await grpc.call("LeaseLeases")).leases,
    (await grpc.call("UserList")).users,
    (await grpc.call("RoleList")).roles,
    (await grpc.call("AuthStatus")).enabled,
  ];

  async function expectWholeFrom(oldest, ...restoredVersions) {
    let before = contentOf((await saved(cluster)).path);
    for (const [version, binary] of programs) {
      const { path, code, stderr } = await saved(cluster, binary);
      if (Bun.semver.order(version, oldest) < 0) {
        expect([code, existsSync(path)], version).toEqual([2, false]);
        expect(stderr).toContain("use the version of kvraft that the servers have");
        continue;
      }
      expect([code, stderr], version).toEqual([0, ""]);
      // Soon after the first user, the leader makes a signing key, which raises the revision of the users.
      const after = contentOf((await saved(cluster)).path);
      expect([before, after], version).toContainEqual(contentOf(path));
      before = after;
      if (!restoredVersions.includes(version)) continue;
      await using restored = new Cluster({ nodes: 1, etcd: {} });
      expect((await kvraft(["snapshot", "restore", path, restored.servers[0].configPath])).code).toBe(0);
      restored.restart(0);
      await restored.awaitStatus("the level has risen", ([node]) => node.level >= node.supportedLevel);
      using other = new GrpcClient(restored.etcdAddress(0));
      expect(await stateOf(other), version).toEqual(await stateOf(etcd));
    }
  }

  // The snapshot has several pieces.
  for (const key of ["x", "y", "z"]) await client.put(key, "v".repeat(600_000));
  await client.put("a", "1");
  await expectWholeFrom("0.2.0", "0.2.0");

  await client.put("b", "2", { ttlMs: 3_600_000 });
  await expectWholeFrom("0.4.0");

  await etcd.call("LeaseGrant", { ID: 7n, TTL: 3600n });
  await etcd.call("Put", { key: "c", value: "3", lease: 7n });
  await expectWholeFrom("0.4.0", "0.4.0");

  await etcd.call("UserAdd", { name: "ann", password: "long-secret" });
  await etcd.call("RoleAdd", { name: "root" });
  await expectWholeFrom("0.5.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0");
}, 180_000);

test("the command of 0.3.0 reads keys that have a lease or a time to live", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client();
  await client.put("held", "1", { lease: await client.leases.grant({ ttlMs: 3_600_000 }) });
  await client.put("timed", "2", { ttlMs: 3_600_000 });
  expect((await cluster.cli(["list", "-o", "json"], { binary: await programOf("0.3.0") })).stdout).toBe(
    '{"key":"held","value":"1","created":2,"modified":2,"count":1}\n' +
      '{"key":"timed","value":"2","created":3,"modified":3,"count":1}\n',
  );
});
