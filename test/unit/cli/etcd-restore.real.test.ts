import { afterAll, expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { restoreNote } from "../../e2e/notes.ts";
import { cleanUp, temporaryDirectory } from "../../support/state/directories.ts";
import { World } from "./world.ts";

// Goal: a snapshot of etcd brings no key that the servers cannot read or delete.
// Method: snapshots of etcd 3.7. One has a key of 100,000 bytes and a deleted one of 110,000, the other a value of 24 MiB.

afterAll(cleanUp);

async function restore(name, limits = "{}") {
  const directory = temporaryDirectory();
  writeFileSync(
    `${directory}/s.db`,
    Bun.gunzipSync(readFileSync(`${import.meta.dir}/../../e2e/etcd/snapshots/${name}.db.gz`)),
  );
  const world = new World();
  const config = `me: 0\nservers: [{ip: 127.0.0.1, port: 5001}]\ndataDir: ${directory}/data\nlimits: ${limits}\n`;
  world.files.set("c.yml", Buffer.from(config));
  const { status, err } = await world.run("snapshot", "restore", `${directory}/s.db`, "c.yml");
  return [status, existsSync(`${directory}/data`), err];
}

test("a key above limits.keyBytes is refused before anything is written, until the limit is raised", async () => {
  expect(await restore("long-key")).toEqual([
    2,
    false,
    expect.stringMatching(/"long\/x+".* 100000 bytes.*limits.keyBytes/),
  ]);
  expect(await restore("long-key", "{keyBytes: 100000}")).toEqual([0, true, restoreNote(1)]);
});

test("a value that fits into no reply is refused", async () => {
  expect(await restore("large-value")).toEqual([2, false, expect.stringMatching(/"large".* 25165829 bytes/)]);
});
