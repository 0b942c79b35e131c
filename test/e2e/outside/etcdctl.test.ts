import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { background, condaPrograms, goProgram, outputOf, run, startEtcd } from "./programs.ts";

// Goal: every command of etcdctl works on kvraft, or is refused as docs/reference/etcd.md says.

afterAll(cleanUp);

const programs = {
  "3.4": join(await condaPrograms("etcd=3.4"), "etcdctl"),
  "3.7": await goProgram("etcdctl"),
};
const password = "a-long-password";

/** Runs commands, whose words are divided by spaces, on one endpoint or several. */
function etcdctl(version, endpoints) {
  const command = (line) => [
    programs[version],
    `--endpoints=${endpoints}`,
    "--dial-timeout=30s",
    "--command-timeout=30s",
    ...line.split(" "),
  ];
  const ok = async (line, stdin = "") => (await outputOf(command(line), { stdin })).trim();
  return Object.assign(ok, {
    json: async (line) => JSON.parse(await ok(`${line} -w json`)),
    async refusal(line, stdin = "") {
      const { stdout, stderr, status } = await run(command(line), { stdin });
      expect(status, `${line}: ${stdout}`).not.toBe(0);
      return stdout + stderr;
    },
    start: (line) => background(command(line)),
  });
}

const printed = (program, text) =>
  until(`the output ${text}`, () => program.log().includes(text), 30_000, program.log);

/** No command may make a server warn of its connection. */
async function startCluster(nodes = 3) {
  // With the default timings, a busy machine could cause an election, and etcdctl does not repeat a write.
  const cluster = await Cluster.start({
    nodes,
    etcd: {},
    timings: { electionMin: "1500ms", electionMax: "2s" },
  });
  const stop = cluster[Symbol.asyncDispose].bind(cluster);
  return Object.assign(cluster, {
    async [Symbol.asyncDispose]() {
      await stop();
      for (const { log } of cluster.servers)
        expect(log.match(/.*(Closed the HTTP|Cannot answer).*/g)).toBeNull();
    },
  });
}

describe.each(["3.4", "3.7"])("etcdctl %s", (version) => {
  test("put, get, del, txn, watch and compaction", async () => {
    await using cluster = await startCluster();
    const ctl = etcdctl(version, cluster.etcdUrls);
    const first = (await ctl.json("put k/a 3")).header.revision;
    expect(await ctl("put k/b 2")).toBe("OK");
    expect(await ctl("put k/a --prev-kv", "1")).toBe("OK\nk/a\n3");
    expect(await ctl("get k/ --prefix")).toBe("k/a\n1\nk/b\n2");
    expect(await ctl("get k/a k/c --sort-by=VALUE --order=DESCEND --limit=1")).toBe("k/b\n2");
    expect(await ctl("get k/b --from-key --keys-only")).toBe("k/b");
    expect(await ctl(`get k/a --rev=${first} --print-value-only`)).toBe("3");
    await cluster.awaitEqual();
    expect(await ctl("get k/ --prefix --consistency=s -w fields")).toContain('"Count" : 2');
    const txn = 'value("k/a") = "1"\n\nput k/a 4\nget k/a\n\nget k/b\n\n';
    expect(await ctl("txn", txn)).toBe("SUCCESS\n\nOK\n\nk/a\n4");
    expect(await ctl("txn", txn)).toBe("FAILURE\n\nk/b\n2");
    await using watch = ctl.start(`watch k/ --prefix --prev-kv --rev=${first + 3}`);
    await printed(watch, "PUT\nk/a\n1\nk/a\n4\n");
    expect(await ctl("del k/ --prefix --prev-kv")).toBe("2\nk/a\n4\nk/b\n2");
    await printed(watch, "DELETE\nk/a\n4\nk/a\n\nDELETE\nk/b\n2\nk/b\n");
    expect(await ctl(`compaction ${first + 2} --physical`)).toBe(`compacted revision ${first + 2}`);
    for (const line of [`get k/a --rev=${first}`, `watch k/a --rev=${first}`, `compaction ${first}`])
      expect(await ctl.refusal(line)).toContain("required revision has been compacted");
    expect(await ctl("version")).toContain(`etcdctl version: ${version}`);
  });

  test("lease, lock and elect, together with kvraft's own", async () => {
    await using cluster = await startCluster();
    const [ctl, client] = [etcdctl(version, cluster.etcdUrls), cluster.client()];
    const [, id] = /^lease (\w+) granted with TTL\(600s\)$/.exec(await ctl("lease grant 600"))!;
    await ctl(`put leased 1 --lease=${id}`);
    expect(await ctl("lease list")).toBe(`found 1 leases\n${id}`);
    expect(await ctl(`lease keep-alive --once ${id}`)).toContain("keepalived with TTL(600)");
    expect(await ctl(`lease timetolive ${id} --keys`)).toMatch(
      /TTL\(600s\), remaining\(\d+s\), attached keys\(\[leased\]\)/,
    );
    expect(await ctl(`lease revoke ${id}`)).toBe(`lease ${id} revoked`);
    expect([await ctl("get leased"), await ctl(`lease timetolive ${id}`)]).toEqual([
      "",
      `lease ${id} already expired`,
    ]);

    const queued = (count) =>
      until(`${count} in the queue`, async () => (await client.count({ prefix: "X/" })) === count);
    await using first = ctl.start("lock X");
    await printed(first, "X/");
    expect((await cluster.cli(["lock", "X", "--wait", "0", "--", "true"])).stderr).toContain(
      "another client holds it",
    );
    await using second = background(
      [binary, "-e", cluster.endpoints, "lock", "X", "--", "sh", "-c", "echo held; cat"],
      { stdin: "pipe" },
    );
    await queued(2);
    await using third = ctl.start("lock X echo last");
    await queued(3);
    expect([second.log(), third.log()]).not.toContainEqual(expect.stringMatching(/held\n|last/));
    await first.kill("SIGINT");
    await printed(second, "held\n");
    await ctl("get X");
    expect(third.log()).toBe("");
    second.child.stdin.end();
    await printed(third, "last");
    await queued(0);

    await using observer = ctl.start("elect --listen E");
    await using candidate = ctl.start("elect E by-etcdctl");
    for (const program of [observer, candidate]) await printed(program, "by-etcdctl");
    expect((await client.leaderOf("E"))!.valueText).toBe("by-etcdctl");
    const next = client.elect("E", "by-library");
    await candidate.kill("SIGINT");
    await next;
    await printed(observer, "by-library");
  });

  test("user, role and auth", async () => {
    await using cluster = await startCluster();
    const ctl = etcdctl(version, cluster.etcdUrls);
    const [root, alice] = ["root", "alice"].map((name) => `--user=${name}:${password}`);
    expect(await ctl.refusal("auth enable")).toContain("root user does not exist");
    expect(await ctl(`user add root:${password}`)).toBe("User root created");
    await ctl("user add alice --interactive=false", `${password}\n`);
    await ctl("user add robot --no-password");
    for (const line of [
      "user grant-role root root",
      "role add app",
      "role grant-permission app readwrite app/ --prefix",
      "role grant-permission app read motd",
      "user grant-role alice app",
    ])
      await ctl(line);
    expect(await ctl("auth enable")).toBe("Authentication Enabled");
    if (version === "3.7") expect(await ctl(`auth status ${root}`)).toContain("Authentication Status: true");
    expect(await ctl.refusal("get app/a")).toContain("user name is empty");
    expect(await ctl(`put app/a 1 ${alice}`)).toBe("OK");
    for (const line of ["put motd 1", "user list", "defrag"])
      expect(await ctl.refusal(`${line} ${alice}`)).toContain("permission denied");
    expect(await ctl(`user list ${root}`)).toBe("alice\nrobot\nroot");
    expect(await ctl(`role list ${root}`)).toBe("app\nroot");
    expect(await ctl(`user get alice ${alice}`)).toBe("User: alice\nRoles: app");
    expect(await ctl(`role get app ${root}`)).toMatch(
      /KV Read:\n\t\[app\/, app0\).*\n\tmotd\nKV Write:\n\t\[app\/, app0\)[^\n]*$/,
    );
    await ctl(`role revoke-permission app motd ${root}`);
    expect(await ctl.refusal(`get motd ${alice}`)).toContain("permission denied");
    await ctl(`user revoke-role alice app ${root}`);
    expect(await ctl.refusal(`get app/a ${alice}`)).toContain("permission denied");
    await ctl(`user passwd alice --interactive=false ${root}`, "another-password\n");
    expect(await ctl.refusal(`user get alice ${alice}`)).toContain("authentication failed");
    expect(await ctl(`role delete app ${root}`)).toBe("Role app deleted");
    expect(await ctl("user get alice --user=alice:another-password")).toContain("User: alice");
    expect(await ctl(`user delete alice ${root}`)).toBe("User alice deleted");
    expect(await ctl(`auth disable ${root}`)).toBe("Authentication Disabled");
    // A member refuses a client without a login until it has applied the change.
    expect(await until("a read without a login", () => ctl("get app/a").catch(() => false))).toBe("app/a\n1");
  });

  test("endpoint, member, move-leader, alarm, defrag and downgrade", async () => {
    await using cluster = await startCluster();
    const ctl = etcdctl(version, cluster.etcdUrls);
    // Each member answers from its own list, which may be a moment behind.
    const listed = (count) =>
      until(`${count} URLs`, async () => {
        const texts = await Promise.all(
          [0, 1, 2].map((index) => etcdctl(version, cluster.etcdAddress(index))("member list")),
        );
        return texts.every((text) => text.match(/http:/g)!.length === count) && texts[0]!.split("\n");
      });
    const lines = await listed(3);
    const idOf = (index) => lines.find((line) => line.includes(`${cluster.etcdUrls[index]},`))!.split(",")[0];
    await ctl("put a 1");
    await cluster.awaitEqual();
    expect((await ctl.json("endpoint health --cluster")).map(({ health }) => health)).toEqual([
      true,
      true,
      true,
    ]);
    expect((await ctl.json("endpoint status")).map(({ Status }) => Status.version)).toEqual(
      Array(3).fill("3.7.0"),
    );
    // etcdctl 3.4 sends the whole URL as `:authority`.
    expect(await ctl.json("endpoint status --cluster")).toHaveLength(3);
    const hashes = (await ctl.json("endpoint hashkv")).map(({ HashKV }) => HashKV.hash);
    expect(hashes).toEqual(Array(3).fill(hashes[0]));
    expect((await ctl("defrag")).match(/Finished defragmenting/g)).toHaveLength(3);
    expect([await ctl("alarm list"), await ctl("alarm disarm")]).toEqual(["", ""]);
    const next = ((await cluster.awaitLeader()) + 1) % 3;
    expect(await ctl(`move-leader ${idOf(next)}`)).toContain("Leadership transferred");
    expect(await cluster.awaitLeader()).toBe(next);

    const peer = `--peer-urls=http://${cluster.address(0)}`;
    expect(await ctl.refusal(`member add new ${peer}`)).toContain("Peer URLs already exists");
    expect(await ctl.refusal(`member update ${idOf(1)} ${peer}`)).toContain("Peer URLs already exists");
    if (version === "3.7")
      for (const line of ["validate 3.6", "enable 3.6", "cancel"])
        expect(await ctl.refusal(`downgrade ${line}`)).toContain("kvraft upgrade finalize");
    if (process.env["SLOW"] === "1")
      expect(await ctl("check datascale")).toContain("PASS: Approximate system memory used");

    expect(await ctl.refusal(`member promote ${idOf(0)}`)).toContain("can only promote a learner");
    cluster.join(cluster.add(), 0);
    const [learner] = (await listed(4)).find((line) => line.endsWith("true"))!.split(",");
    await until("the promotion", () => ctl(`member promote ${learner}`).catch(() => false));
    expect((await cluster.client().members()).members.map(({ role }) => role)).toEqual(
      Array(4).fill("voter"),
    );
    expect(await ctl(`member remove ${learner}`)).toContain("removed from cluster");
    await listed(3);
  });

  test("snapshot save writes a file that kvraft restores", async () => {
    await using cluster = await startCluster();
    const path = join(temporaryDirectory(), "saved.db");
    const large = crypto.getRandomValues(new Uint8Array(3_000_000));
    await cluster.client().put("large", large);
    const follower = ((await cluster.awaitLeader()) + 1) % 3;
    const ctl = etcdctl(version, cluster.etcdUrls[follower]);
    await ctl("put small 1");
    expect(await ctl(`snapshot save ${path}`)).toContain("Snapshot saved");
    await using restored = new Cluster({ nodes: 1, etcd: {} });
    expect(await kvraft(["snapshot", "restore", path, restored.servers[0]!.configPath])).toMatchObject({
      code: 0,
    });
    restored.restart(0);
    await restored.awaitLeader();
    expect((await etcdctl(version, restored.etcdUrls).json("get small")).kvs).toEqual(
      (await ctl.json("get small")).kvs,
    );
    expect(Buffer.from(large).equals((await restored.client().getBytes("large"))!)).toBe(true);
  });

  test("make-mirror copies keys and then changes, in both directions", async () => {
    await using cluster = await startCluster();
    await using etcd = await startEtcd();
    for (const [prefix, from, to] of [
      ["out/", cluster.etcdAddress(0), etcd.address],
      ["in/", etcd.address, cluster.etcdAddress(1)],
    ]) {
      const [source, target] = [etcdctl(version, from), etcdctl(version, to)];
      const mirrored = (text) => until(text, async () => (await target(`get ${prefix} --prefix`)) === text);
      for (const name of ["a", "b"]) await source(`put ${prefix}${name} old`);
      await using _mirror = source.start(`make-mirror --prefix=${prefix} ${to}`);
      await mirrored(`${prefix}a\nold\n${prefix}b\nold`);
      await source("txn", `\ndel ${prefix}a\nput ${prefix}b new\nput ${prefix}c new\n\n\n`);
      await mirrored(`${prefix}b\nnew\n${prefix}c\nnew`);
    }
  });
});

test.concurrent.each(["3.4", "3.7"])(
  "check perf of etcdctl %s runs its minute without a failed request",
  async (version) => {
    // On a busy machine, three servers could need more than etcd's 7 seconds to delete the 9,000 keys at the end.
    await using cluster = await startCluster(1);
    await using perf = etcdctl(version, cluster.etcdUrls).start("check perf");
    await perf.child.exited;
    // Whether it passes depends on the speed of the machine.
    expect(perf.log().slice(-1000)).toMatch(/Throughput.* \d+ writes\/s/);
    expect(perf.log()).not.toContain("too many errors");
    expect(await cluster.client().count()).toBe(0);
  },
);
