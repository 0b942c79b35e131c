import { expect, test } from "bun:test";
import { World } from "./world.ts";

test.each([
  ["get a", true],
  ["put a 1", true],
  ["lease renew 00000000000000ab", true],
  ["delete a", true],
  ["list a", true],
  ["delete --prefix a --yes", false],
  ["export -", false],
  ["member add 127.0.0.1:1", false],
  ["compact 2", false],
  ["get a --wait 1h", false],
  ["lease renew 00000000000000ab --keep-alive", false],
  ["rollback a --to 2 --yes", false],
  ["undo 2 --yes", false],
  ["watch a", false],
  ["user list", true],
  ["role show a", true],
  ["user delete a", false],
  ["user grant a b", false],
  ["role add a", false],
  ["auth disable", false],
])("whether %s may shorten the search for a second cluster: %p", async (line, endsSoon) => {
  expect(await openedBy(new World(), line)).toMatchObject([{ endsSoon }]);
});

test.each([
  ["put a 1\ndelete b", true],
  ["delete --prefix a", false],
  ["if exists a\nthen\nget a\nelse\ntxn\ndelete --all\nend", false],
])("whether the transaction %j may shorten that search: %p", async (text, endsSoon) => {
  const world = new World();
  world.files.set("file", Buffer.from(text));
  expect(await openedBy(world, "txn file")).toMatchObject([{ endsSoon }]);
});

async function openedBy(world, line) {
  const opened = [];
  world.openClient = async (_servers, _timeoutMs, _clusterId, options) => {
    opened.push(options);
    throw new Error("The test needs no client");
  };
  await world.run(...line.split(" "));
  return opened;
}
