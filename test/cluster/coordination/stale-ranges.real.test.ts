import { expect, test } from "bun:test";
import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import { shellOf } from "./shell.ts";
import { errorOf, onStage, type Stage } from "./stage.ts";

/** With these, a scan takes several pages. */
const large = Array.from({ length: 12 }, (_, at) => `big/${`${at}`.padStart(2, "0")}`);

function fill({ client }: Stage, letter: string): Promise<number> {
  return client.batch(large.map((key) => ({ type: "put", key, value: letter.repeat(100_000) })));
}

test(
  "without a quorum, the commands print what they printed with one, and tell the age on stderr",
  onStage(async (stage) => {
    const [run, { client, world, sleep }] = [shellOf(stage, () => stage.world.client(1000)), stage];
    await client.put("app/a", "old");
    await client.put("app/db/b", "2");
    const revision = await client.put("app/a", "1");
    const lines = [
      ...[
        "list",
        "list app/ --count",
        "list --depth 1 app/",
        "list --reverse --keys --limit 1",
        "list -o json",
      ],
      ...["get --prefix app/", "get --prefix none", "export", "export --format yaml --prefix app/"],
    ];
    const wanted = await Promise.all(lines.map(async (line) => (await run(line)).out));
    await sleep(200);
    for (const machine of world.machines.slice(0, 2)) machine.crash();
    await sleep(3000);
    expect((await run("list")).status).toBe(3);
    const age = new RegExp(`this answer is at most (\\d+) ms old, and is of revision ${revision}\\b`);
    for (const [at, line] of lines.entries()) {
      const { status, out, err } = await run(`${line} --stale`);
      expect({ line, status, out }).toEqual({ line, status: 0, out: wanted[at] });
      expect(Number(age.exec(err)?.[1]), err).toBeGreaterThanOrEqual(3000);
    }
    for (const line of ["list", "list --count", "get --prefix app/", "export"]) {
      const err = expect.stringContaining("wanted at most 2000 ms");
      expect(await run(`${line} --stale=2s`)).toEqual({ status: 1, out: "", err });
      expect((await run(`${line} --stale=1m`)).status).toBe(0);
      expect((await run(`${line} --stale=1m --revision 2`)).status).toBe(2);
    }
    expect(await run(`list --stale --revision ${revision - 2}`)).toEqual({
      status: 0,
      out: "app/a\told\n",
      err: "",
    });
    expect((await run("export --stale --backup backups")).status).toBe(2);
    world.machines[2]!.crash();
    expect((await run("list --stale")).status).toBe(3);
  }, 3),
);

test(
  "a stale scan keeps its revision while the keys change, and goes on at another server",
  onStage(async (stage) => {
    const { client, world, sleep } = stage;
    const revision = await fill(stage, "a");
    await sleep(200);
    const scan = client.namespace("big/").scan({ stale: true, maxAgeMs: 1000 });
    const letters: string[] = [];
    for await (const { valueText } of scan) {
      if (letters.push(valueText[0]!) !== 1) continue;
      await fill(stage, "b");
      await sleep(200);
      for (const machine of world.machines.slice(0, 2)) machine.crash();
      // The limit of the age holds for the revision, so it cannot end a scan that has begun.
      await sleep(3000);
    }
    expect(letters).toEqual(large.map(() => "a"));
    expect(scan.revision).toBe(revision);
    expect(scan.ageMs).toBeLessThan(1000);
    expect(await client.count({ stale: true, prefix: "big/" })).toBe(large.length);
    expect(await errorOf(client.count({ stale: true, maxAgeMs: 1000 }))).toMatchObject({ code: "ErrStale" });
  }, 3),
);

test(
  "a stale scan never takes a later page from a server that lacks its revision",
  onStage(async (stage) => {
    const { world, sleep } = stage;
    await fill(stage, "a");
    await sleep(200);
    const [behind, ahead] = world.machines.filter((machine) => machine !== world.leader);
    behind!.crash("kept");
    await fill(stage, "b");
    await sleep(200);
    world.leader!.crash();
    const client = new KVClient(clientEndsOf([ahead!.address, behind!.address], world), { env: world });
    const letters = new Set<string>();
    const read = async () => {
      for await (const { valueText } of client.scan({ stale: true, timeoutMs: 1000 })) {
        if (ahead!.isRunning) {
          ahead!.crash();
          behind!.start();
        }
        letters.add(valueText[0]!);
      }
    };
    expect(await errorOf(read())).toMatchObject({ outcome: "not-done" });
    expect([...letters]).toEqual(["b"]);
  }, 3),
);

test(
  "a stale scan tells a compaction, an abort, a closed client and wrong options",
  onStage(async ({ client }) => {
    for (const value of ["1", "2", "3"]) await client.put("k", value);
    const oldestRevision = await client.compact();
    const failureOf = (options) => errorOf(client.scan({ stale: true, ...options }).toArray());
    expect(await failureOf({ revision: 2 })).toMatchObject({
      outcome: "refused",
      code: "ErrCompacted",
      oldestRevision,
    });
    expect(await failureOf({ signal: AbortSignal.abort() })).toMatchObject({ code: "Aborted" });
    for (const options of [
      { stale: "5s" },
      { stale: true, maxAgeMs: -1 },
      { stale: true, maxAgeMs: 1, revision: 4 },
    ])
      expect(() => client.scan(options)).toThrow(TypeError);
    // Programs pass one object to getStale and to scan. A linearizable read is new enough for any limit.
    expect(await client.scan({ maxAgeMs: 0 }).toArray()).toHaveLength(1);
    const closing = failureOf({});
    await client.close();
    expect(await closing).toMatchObject({ code: "Closed" });
  }),
);
