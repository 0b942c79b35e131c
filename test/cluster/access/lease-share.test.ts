import { expect, test } from "bun:test";
import { usersCommand } from "../../../src/wire/command.ts";
import { writeHead } from "../../../src/wire/command-head.ts";
import { wideLevel } from "../../../src/wire/feature-level.ts";
import { readerLeasesMax } from "../../../src/wire/state-limits.ts";
import { quickHash } from "../../support/simulated/quick-passwords.ts";
import { commandOf, grant, leaseId, TimedReplica } from "../../support/state/timed-replica.ts";
import { prefix, transactionOf, UsersStage } from "./users-stage.ts";

test("a user who may write no key gets no lease once half of the limit is in use", () => {
  const replica = new TimedReplica(wideLevel);
  for (let first = 1; first < readerLeasesMax; first += 10_000) {
    const count = Math.min(10_000, readerLeasesMax - first);
    replica.run(...Array.from({ length: count }, (_, at) => grant(leaseId(first + at), 60_000)));
  }
  for (const [user, access] of [
    ["reader", "read"],
    ["writer", "write"],
  ] as const)
    for (const change of [
      { type: "add-user", user, hash: quickHash(user) },
      { type: "add-role", role: user },
      { type: "grant-role", user, role: user },
      { type: "grant-permission", role: user, access, range: prefix("a") },
    ] as const)
      replica.propose(usersCommand(change));
  replica.propose(usersCommand({ type: "add-user", user: "root", hash: quickHash("root") }));
  replica.propose(usersCommand({ type: "grant-role", user: "root", role: "admin" }));
  replica.propose(usersCommand({ type: "enable" }));
  let last = readerLeasesMax;
  const grantAs = (name: string) => {
    const { principal, generation } = replica.machine.users.byName.get(name)!;
    const command = commandOf([grant(leaseId(++last), 60_000)]);
    writeHead(command, replica.nowMs, { principal, userGeneration: generation, permissionRevision: 0 });
    return replica.apply(command).status;
  };
  expect(["reader", "reader", "writer", "root"].map(grantAs)).toEqual(["OK", "ErrLeaseLimit", "OK", "OK"]);
});

test("a user who may write no key revokes no lease, also through a follower", async () => {
  const stage = await new UsersStage().start();
  const revocation = { type: "revoke", lease: leaseId(1) };
  const nested = { ifFalse: [{ type: "transaction", transaction: transactionOf([revocation]) }] };
  await stage.add("reader", ["read", prefix("")]);
  const [reader, writer] = [
    await stage.as("reader", stage.follower),
    await stage.add("writer", ["write", prefix("a")]),
  ];
  expect(await stage.run(stage.root, [grant(leaseId(1), 60_000)])).toBe("OK");
  for (const client of [await stage.add("guest"), reader])
    for (const parts of [[revocation], nested]) expect(await stage.run(client, parts)).toBe("ErrPermission");
  expect(await stage.run(writer, [revocation])).toBe("OK");
  await stage.world.stop();
});
