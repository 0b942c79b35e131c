// Goal: a copy of a running server's directory opens at a consistent state, or is refused with the cause. Method: files are
// copied in pieces and in a random order, with writes in between. The writes fill tables and segments, and cause merges.
import { afterAll, expect, test } from "bun:test";
import { appendFileSync, closeSync, mkdirSync, openSync, readdirSync, readSync } from "node:fs";
import { Prng } from "../../../src/env/prng.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { clientOf, directoryOf, whileServing } from "./members.ts";

afterAll(cleanUp);

const { SEED, SLOW } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: SLOW ? 120 : 16 }, (_, at) => at + 1);
const small = {
  KVRAFT_LIMITS_MEMTABLEBYTES: "1MiB",
  KVRAFT_LIMITS_SEGMENTBYTES: "1MiB",
  KVRAFT_LIMITS_VALUEBYTES: "64KiB",
  KVRAFT_ETCD_REQUESTBYTES: "64KiB",
  KVRAFT_LIMITS_LOGTAILENTRIES: "10",
};
const keyCount = 50;

async function copySlowly(from, to, prng, pause) {
  mkdirSync(to, { recursive: true });
  const entries = readdirSync(from, { withFileTypes: true });
  while (entries.length > 0) {
    const [entry] = entries.splice(prng.int(0, entries.length - 1), 1);
    const copy = entry.isDirectory() ? copySlowly : copyFile;
    await pause();
    // Like tar and rsync, go on if a file has vanished.
    await copy(`${from}/${entry.name}`, `${to}/${entry.name}`, prng, pause).catch((error) =>
      expect(error.code).toBe("ENOENT"),
    );
  }
}

async function copyFile(from, to, _, pause) {
  const [file, piece] = [openSync(from, "r"), Buffer.alloc(512 * 1024)];
  for (let count = piece.length; count === piece.length; await pause()) {
    count = readSync(file, piece);
    appendFileSync(to, piece.subarray(0, count));
  }
  closeSync(file);
}

test("a copy of a running server has all writes up to some moment of the copying, or is refused with the cause", async () => {
  const [member] = planMembers(["a"]);
  const copies = [];
  let written = 0;
  const makeCopies = async (client) => {
    const write = async (count) => {
      for (let left = count; left > 0; left--, written++)
        await client.put(`k${written % keyCount}`, `${written}`.padEnd(8000));
    };
    await write(keyCount);
    for (const seed of seeds) {
      const [prng, directory] = [new Prng(seed), temporaryDirectory()];
      copies.push({ seed, directory, acknowledged: written });
      const most = [0, 1, 5, 40][seed % 4];
      let pauses = 6;
      await copySlowly(directoryOf(member), directory, prng, () =>
        write(prng.chance(1, 6) && pauses-- > 0 ? most : 0),
      );
      await client.compact(written);
    }
  };
  await whileServing([member], makeCopies, {}, small);
  let opened = 0;
  for (const { seed, directory, acknowledged } of copies) {
    await using server = member.start({ "data-dir": directory, "force-new-cluster": seed % 3 === 0 }, small);
    await until(
      "it serves or ends",
      () => server.child.exitCode !== null || server.log().includes("ready to serve"),
      60_000,
    );
    if (server.child.exitCode !== null) {
      expect(server.log(), `SEED=${seed}`).toContain("copied while its server ran");
      continue;
    }
    await using client = clientOf([member]);
    const numbers = (await Array.fromAsync(client.scan())).map(({ value }) => Number(Buffer.from(value)));
    const last = Math.max(...numbers);
    expect(
      numbers.sort((a, b) => b - a),
      `SEED=${seed}`,
    ).toEqual(Array.from({ length: keyCount }, (_, at) => last - at));
    expect(last, `SEED=${seed}`).toBeGreaterThanOrEqual(acknowledged - 1);
    opened++;
  }
  if (!SEED) expect(opened).toBeGreaterThan(0);
}, 600_000);
