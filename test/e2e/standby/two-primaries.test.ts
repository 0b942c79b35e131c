// Goal: two clusters that take writes never look healthy, and no advice destroys the wrong one.
import { afterAll, expect, test } from "bun:test";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeClusterCertificate } from "../cluster-security.ts";
import { cleanUp, temporaryFolder } from "../processes.ts";
import {
  awaitFollowing,
  awaitRole,
  awaitTrouble,
  killAll,
  nameSource,
  patient,
  prints,
  Sites,
  says,
  setVariables,
  startAll,
  wipe,
} from "./sites.ts";

afterAll(cleanUp);

const promote = (cluster, ...flags) => cluster.cli(["standby", "promote", "--yes", ...flags], patient);

test("a primary whose standby is away is not told to empty its folders, and notices an old copy there", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atStandby } = await sites.start();
  const copy = join(temporaryFolder(), "copy");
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

test("after --force both clusters raise the alarm, and a detach does not end it while both run", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atStandby } = await sites.start();
  await killAll(source);
  await atStandby.standby.promote({ force: true });
  nameSource(source, standby);
  startAll(source);
  expect(await awaitTrouble(source, "two primaries")).toContain("was promoted in place of this one");
  await awaitTrouble(standby, "two primaries");
  await atStandby.standby.detach();
  await awaitTrouble(standby, "two primaries");
});

test("--force beside a source that refuses the login warns, and the new primary is not healthy", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const password = "the right password";
  const file = join(standby.folder, "password");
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
  expect(await promote(standby, "--force")).toMatchObject(prints(0, /Warning: .* still runs/));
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
  expect(await promote(standby, "--force")).toMatchObject(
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
