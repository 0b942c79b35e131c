import { expect, test } from "bun:test";
import { parseAddress } from "../../../src/address/address.ts";
import { planMemberSync } from "../../../src/cli/member/sync-plan.ts";

const member = (host: string, role = "voter", more = {}) => ({
  nodeId: `${host} ${role}`,
  address: `${host}:5001`,
  peerAddress: `${host}:6001`,
  role,
  ...more,
});
const reservation = (host: string) => ({
  nodeId: `${host} reserved`,
  address: `${host}:6001`,
  role: "voter",
});

function planOf(hosts: string[], members, reserved = []) {
  const goal = {
    wanted: hosts.map((host) => parseAddress(`${host}:5001`)),
    isWithin: (address) => /^db\d:5001$/.test(address),
  };
  const { remove, reserve, notes } = planMemberSync(goal, { clusterId: "c", members, reserved });
  return {
    remove: remove.map(({ nodeId }) => nodeId),
    reserve: reserve.map(({ peerAddress }) => peerAddress),
    notes,
  };
}

test("a missing address is reserved once, at the peer port of the voters", () => {
  expect(planOf(["db1", "db2", "db3"], [member("db1")], [reservation("db2")])).toEqual({
    remove: [],
    reserve: ["db3:6001"],
    notes: [],
  });
  expect(planOf(["db1", "db2"], [member("db1", "voter", { peerAddress: undefined })]).reserve).toEqual([
    "db2:5001",
  ]);
});

test("a surplus voter goes with its successor and with surplus reservations, and a member outside the pattern stays", () => {
  const members = [member("db1"), member("db2"), member("db2", "learner"), member("witness")];
  expect(planOf(["db1"], members, [reservation("db3"), reservation("spare")])).toEqual({
    remove: ["db2 voter", "db2 learner", "db3 reserved"],
    reserve: [],
    notes: ["witness", "spare"].map((host) => `${host}:5001 stays, because --within does not match it`),
  });
});

test("a learner at a given address is neither promoted nor reserved", () => {
  expect(planOf(["db1", "db2"], [member("db1"), member("db2", "learner")])).toEqual({
    remove: [],
    reserve: [],
    notes: [expect.stringContaining("db2:5001 is a learner")],
  });
});

test("in an unfinished change, an outgoing voter is awaited if it is surplus, and reserved again if it is wanted", () => {
  const members = [member("db1"), member("db2", "outgoing"), member("db3", "outgoing")];
  expect(planOf(["db1", "db2"], members)).toMatchObject({ remove: ["db3 outgoing"], reserve: ["db2:6001"] });
});

test.each(["learner", "outgoing"])("addresses with only a member that is %s are refused", (role) => {
  expect(() => planOf(["db1"], [member("db1", role), member("db2")])).toThrow(
    "none of the given addresses is a voter",
  );
});

test.each(["db2:7001", "inner2:6001"])(
  "with the peer address %s, only a reservation is refused",
  (peerAddress) => {
    const members = [member("db1"), member("db2", "voter", { peerAddress }), member("db3")];
    expect(planOf(["db1", "db2"], members).remove).toEqual(["db3 voter"]);
    expect(() => planOf(["db1", "db2", "db4"], members)).toThrow(
      "follow no rule that gives one for db4:5001",
    );
  },
);
