// Goal: with logins and no cluster key, only a server that is the cluster's one member refuses all peers.
import { expect, test } from "bun:test";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { Scope } from "../../../src/env/tasks/scope.ts";
import { ServerSecurity } from "../../../src/server/security/server-security.ts";
import { World } from "../../support/simulated/world.ts";

test.each([
  ["the only member refuses peers", ["me"], expect.stringContaining("takes no members")],
  ["one of several members takes peers", ["me", "other"], undefined],
  [
    "a new server takes peers while its log still has another server as the only member",
    ["other"],
    undefined,
  ],
])("%s", (_, ids, why) => {
  const { clock, net } = new World(1);
  const { config } = parseServerConfig("servers: [10.0.0.1:5001]\nsecure: false\n", "kvraft.yml");
  const security = new ServerSecurity({ clock, net }, config, () => {});
  const members = () => ids.map((nodeId) => ({ nodeId }));
  security.start(new Scope(clock), { nodeId: () => "me", members, isAuthEnabled: () => true, each() {} });
  expect(security.whyNoPeers).toEqual(why);
});
