import { describe, expect, test } from "bun:test";
import { World } from "./world.ts";

const dayMs = 86_400_000;
const upgrade = {
  oldestVersion: "0.16.0",
  pending: [],
  waitedMs: 0,
  finalizeAfterMs: 7 * dayMs,
  newSettings: [],
};
const old = { version: "0.16.0", supportedLevel: 9 };
const current = { version: "0.16.1", supportedLevel: 9, upgrade };
const next = (more = {}) => ({
  version: "0.17.0",
  supportedLevel: 10,
  upgrade: { ...upgrade, pending: ["teleports"], waitedMs: 2 * dayMs, ...more },
});

/** The first member leads. */
function worldOf(...members): World {
  const world = new World();
  const nodes = members.map((member, at) => {
    const address = `s${at + 1}:5001`;
    return member === "away"
      ? { address, reachable: false }
      : { address, nodeId: address, reachable: true, level: 9, ...member };
  });
  const followers = nodes.slice(1).map(({ address }) => ({ address, nodeId: address }));
  world.client.nodes = [{ ...nodes[0], role: "leader", term: 1, followers }, ...nodes.slice(1)];
  return world;
}

async function notesOf(...members): Promise<string> {
  return (await worldOf(...members).run("upgrade", "status")).out.split("\n\n")[1]!.replaceAll("\n  ", " ");
}

test("upgrade status shows each version, and the settings that prevent a rollback", async () => {
  const configured = { ...current, upgrade: { ...upgrade, newSettings: ["upgrade"] } };
  expect((await worldOf(old, configured).run("upgrade", "status")).out).toStartWith(
    "ADDRESS  VERSION  LEVEL\ns1:5001  0.16.0   9\ns2:5001  0.16.1   9\n\n" +
      "feature level: 9; there is nothing to finalize\nrollback: possible to 0.16.0, with no deadline\n" +
      "s2:5001: remove the setting upgrade before a rollback to 0.16.0;",
  );
});

test("upgrade status does not let a variable stay whose value the older release refuses", async () => {
  const configured = { ...current, upgrade: { ...upgrade, newSettings: ["protocols"] } };
  expect(await notesOf(old, configured)).toContain(
    "protocols before a rollback to 0.16.0, also as a variable",
  );
});

test("upgrade status says until when a rollback is possible, and what waits", async () => {
  expect(await notesOf(next(), current)).toMatch(
    /remaining members: s2:5001\n.*until the upgrade is finalized\n/,
  );
  expect(await notesOf(next(), next({ waitedMs: dayMs }))).toMatch(
    /raises it to 10\nrollback: possible to 0.16.0, until \S+Z \(in 6d\).*\nwaiting for level 10: teleports/,
  );
  expect(await notesOf(next(), next({ finalizeAfterMs: undefined }))).toContain(
    "until the upgrade is finalized",
  );
  expect(await notesOf(next({ levelMax: 9 }), next())).toMatch(/levelMax holds it at 9\n.*with no deadline/);
  const finalized = { ...next({ oldestVersion: "0.17.0", pending: [] }), level: 10 };
  expect(await notesOf(finalized, next())).toContain("rollback: only through a backup");
  expect(await worldOf(next(), "away").run("upgrade", "status")).toMatchObject({
    status: 1,
    out: expect.stringMatching(/s2:5001 +unreachable/),
  });
});

test("upgrade status keeps the rollback while the only upgraded member is down", async () => {
  expect(await notesOf(old, old, "away")).toContain("rollback: possible to 0.16.0");
});

test("upgrade finalize says what it ends, and changes nothing without a yes", async () => {
  const world = worldOf(next(), next());
  world.answers.push("n", "y");
  const declined = await world.run("upgrade", "finalize");
  expect(declined.out).toMatch(/from 9 to 10.*\nIt enables: teleports.\nIt ends the rollback to 0.16.0/);
  expect([declined.status, world.client.finalized]).toEqual([1, []]);
  expect([(await world.run("upgrade", "finalize")).status, world.client.finalized]).toEqual([0, [10]]);
  expect((await world.run("upgrade", "finalize", "--yes", "-o", "json")).out).toBe(
    '{"finalized":true,"level":10}\n',
  );
});

test.each([
  ["nothing to finalize", 0, [current, old]],
  ["upgrade the remaining members: s2:5001", 4, [next(), old]],
  ["levelMax holds it at 9", 4, [next({ levelMax: 9 }), next()]],
  ["do not answer: s2:5001", 3, [next(), "away"]],
])("upgrade finalize sends nothing and says: %s", async (text, status, members) => {
  const world = worldOf(...members);
  const outcome = await world.run("upgrade", "finalize", "--yes");
  expect([outcome.status, world.client.finalized]).toEqual([status, []]);
  expect(outcome.out + outcome.err).toContain(text);
});

describe("a cluster at level 8", () => {
  const previous = {
    ...{ version: "0.16.0", level: 8, supportedLevel: 9 },
    upgrade: { ...upgrade, oldestVersion: "0.15.0", pending: ["tags"], newSettings: ["secure"] },
  };
  const upgraded = (more = {}) => ({ ...next({ pending: ["tags", "teleports"], ...more }), level: 8 });

  test("can go back to 0.15.0 only until the first member is upgraded, and then keeps its settings", async () => {
    expect(await notesOf(previous, previous)).toMatch(
      /possible to 0.15.0, until 2.*remove the setting secure/s,
    );
    const mixed = await notesOf(previous, upgraded());
    expect(mixed).toContain(
      "members: s1:5001\nrollback: possible to 0.16.0, until the upgrade is finalized\n",
    );
    expect(mixed + (await notesOf(previous, previous, "away"))).not.toMatch(/secure|0\.15/);
  });

  test("loses the rollback to 0.16.0 by a rise to level 10, and not by one to level 9", async () => {
    const planOf = async (...members) => (await worldOf(...members).run("upgrade", "finalize", "--yes")).out;
    expect(await notesOf(upgraded(), upgraded())).toMatch(/raises it to 10\n.*to 0.16.0, until 2/);
    expect(await planOf(upgraded(), upgraded())).toMatch(/8 to 10.*ends the rollback to 0.16.0/s);
    const held = [upgraded({ levelMax: 9 }), upgraded()];
    expect(await notesOf(...held)).toMatch(/raises it to 9\n.*to 0.16.0, with no deadline/);
    for (const members of [held, [previous, upgraded()]])
      expect(await planOf(...members)).toMatch(/8 to 9.*\nA rollback to 0.16.0 stays possible/s);
  });
});
