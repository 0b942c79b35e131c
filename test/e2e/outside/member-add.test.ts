import { afterAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { background, goProgram, run } from "./programs.ts";

// Goal: etcdctl adds, updates, promotes and removes members as it does with etcd, which runs the same steps.

afterAll(cleanUp);

const [etcd, etcdctl] = [await goProgram("etcd"), await goProgram("etcdctl")];

/** A server of either kind, which is not started yet. */
function serverOf(kind: string, name: string) {
  const [port, peerPort, etcdPort] = freePorts(3);
  const [peerUrl, url] = [`http://127.0.0.1:${peerPort}`, `http://127.0.0.1:${etcdPort}`];
  const directory = temporaryDirectory();
  const own = { name, peerUrl, entry: { name, ip: "127.0.0.1", port, peerPort } };
  const ctl = async (line: string) => {
    const { stdout, stderr } = await run([
      etcdctl,
      `--endpoints=${url}`,
      "--command-timeout=20s",
      ...line.split(" "),
    ]);
    return stdout + stderr;
  };
  const start = (...others: (typeof own)[]) => {
    const [all, state, dataDir] = [
      [own, ...others],
      others.length === 0 ? "new" : "existing",
      join(directory, "data"),
    ];
    if (kind === "etcd")
      return background([
        ...[etcd, `--name=${name}`, `--data-dir=${dataDir}`, "--strict-reconfig-check=false"],
        ...[`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`],
        ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
        `--initial-cluster=${all.map((each) => `${each.name}=${each.peerUrl}`)}`,
        `--initial-cluster-state=${state}`,
      ]);
    const config = {
      me: 0,
      servers: all.map(({ entry }) => entry),
      dataDir,
      etcd: { listen: `127.0.0.1:${etcdPort}` },
      membership: { peerUrls: [peerUrl], state, reservedOnly: true, learnersMax: 1 },
    };
    writeFileSync(join(directory, "config.yml"), JSON.stringify(config));
    return background([binary, "server", join(directory, "config.yml")]);
  };
  return {
    ...{ ...own, url, ctl, start },
    native: async (line: string) =>
      (await kvraft([...line.split(" "), "--endpoints", `127.0.0.1:${port}`])).stdout,
    async says(line: string, ...texts: string[]) {
      let output = "";
      const isSaid = async () => {
        output = await ctl(line);
        return texts.some((text) => output.includes(text));
      };
      await until(`"${line}" says ${texts[0]}`, isSaid, 40_000, () => `\n${output}`);
    },
    async add(other: typeof own, flags = "") {
      const output = await ctl(`member add ${other.name} --peer-urls=${other.peerUrl}${flags}`);
      expect(output).toContain(`ETCD_INITIAL_ADVERTISE_PEER_URLS="${other.peerUrl}"`);
      return /Member +(\w+) added/.exec(output)![1]!;
    },
  };
}

describe.each(["kvraft", "etcd"])("%s", (kind) => {
  test("a cluster grows to three, and a follower promotes the learner while users are on", async () => {
    const [a, b, c] = [serverOf(kind, "a"), serverOf(kind, "b"), serverOf(kind, "c")];
    await using _a = a.start();
    await a.says("put k v", "OK");
    const voter = await a.add(b);
    await using _b = b.start(a);
    await b.says("member list", `${voter}, started, b, ${b.peerUrl}, ${b.url}, false`);
    const learner = await b.add(c, " --learner");
    expect(await b.ctl("member list")).toContain(`${learner}, unstarted, , ${c.peerUrl}, , true`);
    await a.says("member list", learner);
    for (const [line, text] of Object.entries({
      // With the same URLs in the same second, etcd would make the same id, and refuse that instead.
      [`add d --peer-urls=${c.peerUrl},${c.url}`]: "Peer URLs already exists",
      [`update ${learner} --peer-urls=${a.peerUrl}`]: "Peer URLs already exists",
      [`add d --learner --peer-urls=${c.url}`]: "too many learner members in cluster",
      [`update 1234 --peer-urls=${c.url}`]: "member not found",
      [`promote ${learner}`]: "can only promote a learner member which is in sync with leader",
      [`promote ${voter}`]: "can only promote a learner member\n",
    }))
      expect(await a.ctl(`member ${line}`)).toContain(`Error: etcdserver: ${text}`);
    const invalid = await fetch(`${a.url}/v3/cluster/member/add`, {
      method: "POST",
      body: '{"peerURLs":["db1"]}',
    });
    expect(await invalid.text()).toContain("etcdserver: given member URLs are invalid");

    await using _c = c.start(a, b);
    for (const line of ["user add root:a-long-password", "user grant-role root root", "auth enable"])
      await a.ctl(line);
    const root = "--user=root:a-long-password --dial-timeout=20s";
    await b.says(`member promote ${voter}`, "user name is empty");
    const follower = (await b.ctl(`endpoint status ${root}`)).includes("true, false") ? a : b;
    // A follower of etcd may report a timeout for a promotion that has happened. The next attempt then meets a voter.
    const repeated = kind === "etcd" ? ["can only promote a learner member\n"] : [];
    await follower.says(`member promote ${learner} ${root}`, "promoted in cluster", ...repeated);
    await c.says(`get k ${root}`, "k\nv");
    expect(await c.ctl(`member list ${root}`)).toContain(
      `${learner}, started, c, ${c.peerUrl}, ${c.url}, false`,
    );
    expect(await a.ctl(`member remove ${learner} ${root}`)).toContain("removed from cluster");
  });

  test("a voter with a wrong peer URL is added to a single member", async () => {
    const [a, b, wrong] = [serverOf(kind, "a"), serverOf(kind, "b"), serverOf(kind, "b")];
    await using _a = a.start();
    await a.says("put k v", "OK");
    const id = (await a.add(wrong)).padStart(16, "0");
    const update = `member update ${id} --peer-urls=${b.peerUrl}`;
    if (kind === "etcd")
      return expect(await a.ctl(`${update} --command-timeout=2s`)).toMatch(
        /deadline exceeded|request timed out/,
      );
    expect(await a.ctl("member list")).toContain(`unstarted, , ${wrong.peerUrl}, , false`);
    expect(await a.native("member list")).toMatch(new RegExp(`${id} +\\S+ +reserved`));
    expect(await a.native("status")).toContain(`is reserved for a voter (${id})`);
    expect(await a.native("health")).toMatch(/^healthy: 1 of 1 .*1 reserved/);
    expect(await a.ctl(update)).toContain("updated in cluster");
    const second = (await a.add(wrong)).padStart(16, "0");
    expect(await a.native(`member remove ${second}`)).toContain("is no longer a member");
    await using _b = b.start(a);
    await until(
      "b votes",
      async () => new RegExp(`${id} +\\S+ +voter`).test(await a.native("member list")),
      40_000,
    );
    expect(await a.native("member list")).not.toContain("reserved");
  });
});
