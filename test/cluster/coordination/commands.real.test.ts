import { expect, test } from "bun:test";
import { World as Shell } from "../../unit/cli/world.ts";
import { shellOf } from "./shell.ts";
import { onStage } from "./stage.ts";

const ok = { status: 0, out: "OK\n", err: "" };
const id = "00000000000000ab";

test(
  "no virtual time passes while a command loads its code",
  onStage(async (stage) => {
    const { clock } = stage.world;
    const beforeMs = clock.monotonicMs();
    await shellOf(stage)("txn", '{"then":[{"type":"put","key":"a","value":"1"}]}');
    expect(clock.monotonicMs() - beforeMs).toBeLessThan(20);
  }),
);

test(
  "put --ttl, expire, persist and ttl",
  onStage(async (stage) => {
    const run = shellOf(stage);
    for (const line of ["put --ttl 10s --if-absent a 1", "put --ttl keep a 2", "cas --ttl keep a 2 3"])
      expect(await run(line)).toEqual(ok);
    expect((await run("ttl a")).out).toMatch(/^9\.\d+s\n$/);
    const expires = new Date((await stage.client.getRecord("a"))!.expires!).toISOString();
    for (const line of ["get a", "get --stale a", "list", "export", "history a --limit 1", "ttl a"])
      expect(JSON.parse((await run(`${line} -o json`)).out)).toMatchObject({ key: "a", expires });
    expect(await run("persist a")).toEqual(ok);
    expect((await run("ttl a")).out).toBe("none\n");
    for (const ttl of ["3650d", "10ms"]) expect(await run(`expire a ${ttl}`)).toEqual(ok);
    await stage.sleep(200);
    for (const line of ["ttl a", "expire a 1s", "persist a"])
      expect(await run(line)).toEqual({ status: 1, out: "", err: "key not found\n" });
  }),
);

test(
  "lease grant, renew, list, show and revoke, also at the prompt",
  onStage(async (stage) => {
    const run = shellOf(stage);
    expect(
      await run("repl", `lease grant 1m --id ${id}\nput --lease ${id} a 1\nlease renew ${id}\n`),
    ).toEqual({ ...ok, out: `${id}\n` });
    expect(await run(`lease grant 1m --id ${id}`)).toMatchObject({
      status: 1,
      err: expect.stringContaining("exists already"),
    });
    expect((await run("lease list")).out).toMatch(/^0+ab\t59\.\d+s of 1m left\t1 key\n$/);
    expect((await run(`lease show ${id}`)).out).toEndWith("\t1 key\na\n");
    expect(JSON.parse((await run(`lease show ${id} -o json`)).out)).toMatchObject({
      lease: id,
      ttlMs: 60_000,
      keys: [{ key: "a" }],
    });
    expect((await run("ttl a")).out).toStartWith("59.");
    expect(await run(`lease revoke ${id}`)).toEqual(ok);
    for (const line of [
      "lease revoke",
      "lease renew",
      "lease renew --keep-alive",
      "lease show",
      "put a 1 --lease",
    ])
      expect(await run(`${line} ${id}`)).toEqual({
        status: 1,
        out: "",
        err: expect.stringContaining("was revoked"),
      });
    expect((await run("list")).out).toBe("");
  }),
);

test(
  "the text and the JSON of a transaction set times to live and leases",
  onStage(async (stage) => {
    const run = shellOf(stage);
    await run(`lease grant 1m --id ${id}`);
    const text = `if lease a = 0\nput --ttl 5s --lease ${id} a 1\nput b 1\nexpire b 9s\nput --ttl 1s c 1\npersist c\n`;
    const json = `{"if":[{"type":"lease","key":"a","operator":"=","operand":"${id}"}],"then":[
    {"type":"put","key":"a","value":"1","ttl":"5s","lease":"${id}"},{"type":"put","key":"b","value":"1"},
    {"type":"expire","key":"b","ttl":"9s"},{"type":"put","key":"c","value":"1","ttl":"1s"},{"type":"persist","key":"c"}]}`;
    for (const form of [text, json]) {
      expect(await run("txn", form)).toEqual({ ...ok, out: "OK\n".repeat(5) });
      const lives = await Array.fromAsync(stage.client.scan(), ({ lease, remainingMs = 0 }) => [
        lease,
        Math.round(remainingMs / 1000),
      ]);
      expect(lives).toEqual([
        [id, 5],
        [undefined, 9],
        [undefined, 0],
      ]);
    }
    expect(await run("txn", "get a\nput --ttl 0s a 1")).toMatchObject({
      status: 2,
      err: expect.stringContaining("line 2"),
    });
  }),
);

test(
  "import keeps the time of expiry, and does not bring back expired keys or keys of leases",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    await client.put("long", "1", { ttlMs: 60_000 });
    await client.put("short", "1", { ttlMs: 200 });
    await client.lock("lock");
    const { expires } = (await client.getRecord("long"))!;
    const { out } = await run("export");
    await client.deleteRange({ prefix: "" });
    await stage.sleep(300);
    expect(await run("import -", out)).toMatchObject({ status: 0, err: "left out 1 key with a lease\n" });
    expect(await Array.fromAsync(client.scan())).toMatchObject([{ keyText: "long", expires }]);
    for (const expires of [5, "soon", "2030-01-01T00:00:00", "2030-13-01T00:00:00Z", "1960-01-01T00:00:00Z"])
      expect(await run("import -", JSON.stringify({ key: "a", value: "", expires }))).toMatchObject({
        status: 2,
        err: expect.stringContaining('line 1: "expires"'),
      });
  }),
);

test("mistakes in times, ids and names are usage errors, and no server is asked", async () => {
  const mistakes = {
    "from 10ms to 10 years": ["0", "0s", "-5s", "9ms", "10", "10.0", "3654d", "soon"].flatMap((ttl) => [
      `put a 1 --ttl ${ttl}`,
      `expire a ${ttl}`,
      `lease grant ${ttl}`,
      `lock a --ttl ${ttl} -- true`,
    ]),
    "--ttl is empty": ["put a 1 --ttl ", "lock a --ttl  -- true"],
    "10 years": ["expire a ", "lease grant "],
    "16 hexadecimal digits": ["put a 1 --lease 12", "lease show xyz", "lease grant 1s --id 0000000000000000"],
    "needs -- and then the command": ["lock a", "lock a --", "elect a b"],
    "write -- before the command": ["lock a make", "lock a ls -l"],
    "takes 1 argument, found none": ["lock -- make test"],
    "an empty name": ["lock  -- true"],
    "needs a value": ["elect a -- make test"],
    "takes only a name": ["elect --observe a b", "elect --observe a -- true"],
    "must be 0 or a duration": ["lock a --wait 5 -- true"],
  };
  const shell = new Shell();
  for (const [text, lines] of Object.entries(mistakes))
    for (const line of lines)
      expect([line, await shell.run(...line.split(" "))]).toEqual([
        line,
        { status: 2, out: "", err: expect.stringContaining(text) },
      ]);
  expect(shell.opened).toBeUndefined();
});
