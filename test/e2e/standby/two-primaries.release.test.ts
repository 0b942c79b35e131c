// Goal: two clusters that take writes never look healthy, and no advice destroys the wrong one.
import { afterAll, expect, test } from "bun:test";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { makeClusterCertificate } from "../cluster-security.ts";
import {
  awaitFollowing,
  awaitRole,
  awaitTrouble,
  killAll,
  nameSource,
  patient,
  prints,
  promoteBehindCut,
  Sites,
  says,
  setVariables,
  startAll,
  startPair,
  wipe,
} from "./sites.ts";

afterAll(cleanUp);

const promote = (cluster, ...flags) => cluster.cli(["standby", "promote", "--yes", ...flags], patient);

test("a primary whose standby is away is not told to empty its directories, and notices an old copy there", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atStandby } = await sites.start();
  const copy = join(temporaryDirectory(), "copy");
  await source.stop(0);
  cpSync(source.dataDir(0), copy, { recursive: true });
  nameSource(source, standby);
  startAll(source);
  await awaitFollowing(standby);
  await atStandby.standby.promote();
  await awaitRole(standby, "the old primary follows", ({ other }) => other === undefined);

  await wipe(source);
  const [{ warnings }] = await standby.awaitStatus("the warning", ([{ warnings }]) =>
    /does not answer/.test(`${warnings}`),
  );
  expect(`${warnings}`).not.toContain("empty");

  cpSync(copy, source.dataDir(0), { recursive: true });
  startAll(source);
  expect(await awaitTrouble(standby, "two primaries")).toContain(source.endpoints);
  await killAll(source);
  expect(await standby.cli(["health"])).toMatchObject({ code: 1 });
  await atStandby.standby.detach();
  expect(await standby.cli(["health"])).toMatchObject({ code: 0 });
});

test("after a drill beside a running primary both clusters raise the alarm, and a detach does not end it while both run", async () => {
  await using pair = await startPair();
  const { source, standby, atSource, atStandby } = pair;
  await atSource.put("k", "v");
  expect(await promoteBehindCut(pair, "--drill")).toMatchObject(
    prints(0, /This is a drill.*After the drill/s),
  );
  expect(await awaitTrouble(source, "two primaries")).toContain("was promoted in place of this one");
  await awaitTrouble(standby, "two primaries");
  for (const cluster of [source, standby]) {
    const stdout = (await cluster.cli(["status"])).stdout.replace(/\s+/g, " ");
    expect(stdout).toMatch(/: promoted by force at 20\S+Z, after revision \d+; no write since then/);
    expect(stdout).toMatch(/: no promotion on record; last write at revision 3, at 20\S+Z/);
  }
  await atStandby.standby.detach();
  await awaitTrouble(standby, "two primaries");
});

test("--force beside a source that refuses the login warns, and the new primary is not healthy", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const password = "the right password";
  const file = join(standby.directory, "password");
  writeFileSync(file, password);
  setVariables(standby, { KVRAFT_STANDBY_USER: "root", KVRAFT_STANDBY_PASSWORDFILE: file });
  const { atSource, atStandby } = await sites.start();
  await killAll(standby);
  await atSource.users.add("root", password);
  await atSource.users.grant("root", "admin");
  expect(await source.cli(["auth", "enable"])).toMatchObject({ code: 0 });
  writeFileSync(file, "another password");
  startAll(standby);
  await awaitTrouble(standby, "halted");
  expect(await promote(standby, "--force")).toMatchObject(says(2, /still runs.*--failover.*--drill/));
  await expect(atStandby.standby.promote({ force: true })).rejects.toMatchObject({ code: "ErrStandby" });
  expect(await promote(standby, "--force", "--failover")).toMatchObject(prints(0, /Warning: .* still runs/));
  await atStandby.put("k", "v");
  expect(await awaitTrouble(standby, "halted")).toContain("may take writes too");
  writeFileSync(file, password);
  await awaitTrouble(standby, "two primaries");
});

test("--force beside a source whose certificate is not trusted warns, and the new primary is not healthy", async () => {
  const [tls, foreign] = [await makeClusterCertificate(), await makeClusterCertificate()];
  await using sites = new Sites({ tls });
  const { standby } = sites;
  setVariables(standby, {
    KVRAFT_STANDBY_CA: tls.ca,
    KVRAFT_STANDBY_CERT: tls.cert,
    KVRAFT_STANDBY_KEY: tls.key,
  });
  await sites.start();
  await killAll(standby);
  setVariables(standby, { KVRAFT_STANDBY_CA: foreign.ca });
  startAll(standby);
  await awaitRole(standby, "a trouble", ({ trouble }) => trouble !== undefined);
  expect(await promote(standby, "--force", "--failover")).toMatchObject(
    prints(0, /certificate.*standby\.ca.*Warning: .* still runs/s),
  );
  expect(await awaitTrouble(standby, "halted")).toMatch(/may take writes too.*certificate/);
});

test("a fenced cluster without the setting is told to follow its successor, before --force", async () => {
  await using sites = new Sites();
  const { atStandby } = await sites.start();
  await atStandby.standby.promote();
  expect(await promote(sites.source)).toMatchObject(says(4, /set standby\.of.*If its successor is gone/));
});

test("an old primary comes back fenced, and the commands that it names give its last writes", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atSource, atStandby } = await sites.start();
  await killAll(standby);
  const revision = await atSource.put("lost", "only here");
  await killAll(source);
  startAll(standby);
  await atStandby.standby.promote({ force: true });
  nameSource(source, standby);
  startAll(source);
  const text = await awaitTrouble(source, "halted");
  expect(await source.cli(["put", "k", "v"])).toMatchObject(says(4, "was promoted in its place"));
  expect(text).toContain(`"kvraft history --prefix '' --revision ${revision}"`);
  expect(await source.cli(["history", "--prefix", "", "--revision", `${revision}`])).toMatchObject(
    prints(0, `^${revision}\tput\tlost\n`),
  );
  expect(text).toContain(`"kvraft export --revision ${revision}"`);
  expect(await source.cli(["export", "--revision", `${revision}`])).toMatchObject(prints(0, "only here"));
  expect(await standby.cli(["health", "--wait", "60s"], patient)).toMatchObject({ code: 0 });
  expect(await standby.cli(["standby", "detach"])).toMatchObject(says(0, "does not fence itself"));
  expect(await standby.cli(["standby", "detach"])).toMatchObject(prints(0, "nothing was changed"));
});

test("a second standby that is pointed at a forced successor is not advised to use --force", async () => {
  await using sites = new Sites();
  await using second = new Cluster({ nodes: 1 });
  nameSource(second, sites.source);
  const { atStandby } = await sites.start();
  startAll(second);
  await awaitFollowing(second);
  await Promise.all([killAll(sites.source), killAll(second)]);
  await atStandby.standby.promote({ force: true });
  nameSource(second, sites.standby);
  startAll(second);
  await awaitTrouble(second, "halted");
  const refused = await promote(second);
  expect(refused).toMatchObject(says(4, "has replaced its source.*To seed it again"));
  expect(refused.stderr).not.toContain("--force");
});
