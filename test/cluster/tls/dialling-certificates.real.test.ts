import { afterAll, expect, test } from "bun:test";
import { copyFileSync, writeFileSync } from "node:fs";
import { makeAuthority } from "../../../src/env/crypto/authority.ts";
import { Scope } from "../../../src/env/tasks/scope.ts";
import { ServerSecurity } from "../../../src/server/security/server-security.ts";
import { days, TestCa } from "../../support/certificates.ts";
import { World } from "../../support/simulated/world.ts";
import { cleanUp, temporaryDirectory } from "../../support/state/directories.ts";

afterAll(cleanUp);

test("standby.cert, standby.ca and backup.ca give a warning before they expire, until they are replaced", async () => {
  const directory = temporaryDirectory();
  const [authority, ca] = [await TestCa.make(directory), `${directory}/brief.crt`];
  writeFileSync(ca, (await makeAuthority("brief", days(-1, 9))).cert);
  const { cert, key } = await authority.client("standby", days(-1, 5));
  const world = new World(1);
  const { clock, net } = world;
  clock.standStill(Date.now() - clock.wallMs());
  const config = { ...world.machines[0].config, standby: { tls: { ca, cert, key } }, backup: { ca } };
  const lines = [];
  const security = new ServerSecurity({ clock, net }, config, (_, line) => lines.push(line));
  security.start(new Scope(clock), { members: () => [], each() {} });
  const uses = ["standby.cert", "standby.ca", "backup.ca"];
  expect(security.expiries().map(({ use }) => use)).toEqual(uses);
  expect(lines).toEqual(
    uses.map((use) => expect.stringContaining(`A certificate of ${use} is valid only until`)),
  );
  const renewed = await authority.client("standby");
  for (const [from, to] of [
    [renewed.cert, cert],
    [renewed.key, key],
    [authority.ca, ca],
  ])
    copyFileSync(from, to);
  clock.run(1_000);
  expect(security.warnings).toEqual([]);
});
