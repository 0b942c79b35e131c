// Goal: a long list of etcd's API takes longer slices only while its member has no other work.
import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { QueryReader } from "../../../src/service/query-reader.ts";
import { queryOf } from "../../../src/wire/query.ts";
import { World } from "../../support/simulated/world.ts";

const caller = { source: ownSource, timeoutMs: 5000, isGone: false };
const keyCount = 16_000;
const world = new World(1);
const db = () => world.leader.server.services.member.db;

beforeAll(async () => {
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const put = (_, at) => db().put(caller, toUtf8(`key${at}`), toUtf8("v"));
  for (let first = 0; first < keyCount; first += 1000)
    await world.wait(Promise.all(Array.from({ length: 1000 }, (_, at) => put(_, first + at))));
});
afterAll(() => world.stop());

/** Time stands still in a slice, so only the number of keys ends it. */
async function slicesOfList(): Promise<number> {
  const reader = db().query(caller, queryOf({ start: toUtf8("key"), end: toUtf8("kez") }));
  using slices = spyOn(QueryReader.prototype, "advance");
  await reader.read({ isFull: false, needsValues: false, add() {} });
  expect(reader.count).toBe(keyCount);
  reader.close();
  return slices.mock.calls.length;
}

test("a list on a quiet member takes long slices", async () => {
  await world.run(1000);
  expect(await world.wait(slicesOfList())).toBe(1);
});

test.each([
  ["get", () => db().get(caller, toUtf8("other"))],
  ["put", () => db().put(caller, toUtf8("other"), toUtf8("v"))],
  ["request for a read index", () => db().catchUp(caller)],
])("a list soon after a %s takes short slices", async (_, request) => {
  await world.run(1000);
  await world.wait(request());
  await world.run(40);
  expect(await world.wait(slicesOfList())).toBe(4);
});
