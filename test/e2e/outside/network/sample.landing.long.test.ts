// Goal: a sample of the tables in this directory, with the rows in which a member or a client could hang unnoticed.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { tryBetweenMembers } from "./between-members.ts";
import { titleOf } from "./faults.ts";
import { tryToClients } from "./to-clients.ts";
import { tryToStandby } from "./to-standby.ts";

afterAll(cleanUp);

for (const row of [
  { fault: "hole", direction: "both", at: "leader" },
  { fault: "refused", direction: "in", at: "leader" },
  { fault: "throttle", direction: "out", at: "leader" },
] as const)
  test.concurrent(`between members: ${titleOf(row)}`, async () => {
    expect(await tryBetweenMembers("kvraft", row)).toEqual([]);
  });

test.concurrent("a standby outlasts an outage at its leader", async () => {
  expect(await tryToStandby({ fault: "outage", direction: "both", at: "leader" })).toEqual([]);
});

test.concurrent("clients outlast an outage of 35 s", async () => {
  const outage = { fault: "outage", direction: "both", at: "follower" } as const;
  expect(await tryToClients("kvraft", [outage, { ...outage, isIdle: true }], 35_000)).toEqual([]);
});
