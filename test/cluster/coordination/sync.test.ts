import { afterAll, expect, test } from "bun:test";
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { cleanUp, temporaryFolder } from "../../e2e/processes.ts";
import { shellOf } from "./shell.ts";
import { onStage } from "./stage.ts";

afterAll(cleanUp);

function folderWith(files) {
  const folder = temporaryFolder();
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  return folder;
}

const sync = (source = "-") => `import ${source} --prefix app/ --sync`;
const refusal = (status, text) => ({ status, out: "", err: expect.stringContaining(text) });

test(
  "a sync of a folder writes the difference in one revision, and leaves leases and neighbours alone",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    const folder = folderWith({
      same: "0",
      "db/host": "new\r\n",
      held: "1",
      old_v2: Uint8Array.of(0xff),
      ".git/HEAD": "",
      "db/.git": "",
      ttl: "0",
    });
    symlinkSync("same", join(folder, "link"));
    for (const key of ["app/same", "app/db/host", "app/old", "app", "apple/a"]) await client.put(key, "0");
    const lease = await client.lease({ ttlMs: 60_000 });
    for (const key of ["app/held", "app/worker"]) await client.put(key, "0", { lease });
    const before = await client.put("app/ttl", "0", { ttlMs: 60_000 });
    const steps =
      "change app/db/host\nskip   app/held (it has a lease)\nadd    app/link\ndelete app/old\nadd    app/old_v2\nchange app/ttl\n";
    const sum = "2 added, 2 changed, 1 deleted, 1 unchanged\n";
    expect((await run(`${sync(folder)} --dry-run`)).out).toBe(
      `${steps}dry run at revision ${before}: ${sum}`,
    );
    expect(await run(sync(folder))).toEqual({
      status: 0,
      out: `${steps}synced at revision ${before + 1}: ${sum}`,
      err: "",
    });
    expect((await run("list")).out.replaceAll(/\s/g, " ")).toBe(
      'app 0 app/db/host "new\\r\\n" app/held 0 app/link 0 app/old_v2 "\\xff" app/same 0 app/ttl 0 app/worker 0 apple/a 0 ',
    );
    expect(JSON.parse((await run(`${sync(folder)} -o json`)).out)).toMatchObject({
      revision: before + 1,
      unchanged: 5,
    });
  }),
);

test(
  "a source or a prefix that could delete the wrong keys is refused",
  onStage(async (stage) => {
    const run = shellOf(stage);
    await stage.client.put("app/kept", "0");
    const folder = folderWith({ a: "1", ".git/config": "" });
    const links = [
      [folderWith({ b: "" }), "out of the folder"],
      [".git/config", "into .git"],
      [".", "contains it"],
      ["missing", "ENOENT"],
    ];
    for (const [target, text] of links) {
      symlinkSync(target, join(folder, "link"));
      expect(await run(sync(folder))).toEqual(refusal(2, text));
      rmSync(join(folder, "link"));
    }
    writeFileSync(Buffer.from(`${folder}/caf\xe9`, "latin1"), "");
    expect(await run(sync(folder))).toEqual(refusal(2, "its name is not UTF-8"));
    expect(await run(sync(folderWith({ ".git/HEAD": "" })))).toEqual(refusal(2, "no keys"));
    expect(await run(`${sync(folder)} --format env`)).toEqual(refusal(2, "leave out --format"));
    for (const empty of ["", "{}", "# nothing\n"])
      expect(await run(sync(), empty)).toEqual(refusal(2, "no keys"));
    expect(await run(sync(), "A=1\nB='2")).toEqual(refusal(2, "line 2"));
    expect(
      await run(sync(), '{"kvs":[{"key":"YQ==","create_revision":1,"mod_revision":1}],"count":2}'),
    ).toEqual(refusal(2, "lacks keys"));
    expect(await run(`${sync()} --from 2`, "A=1\nB=2")).toEqual(refusal(2, "--from"));
    for (const prefix of ["", " --prefix=", " --prefix app", " --prefix /"])
      expect(await run(`import - --sync${prefix}`, "A=1")).toEqual(refusal(2, "such as --prefix app/"));
    expect((await run("import - --sync --prefix=", "A=1")).err).not.toContain("warning");
    expect((await run("list")).out).toBe("app/kept\t0\n");
  }),
);

test(
  "a sync fails if somebody adds, changes or deletes any key of the prefix meanwhile",
  onStage(async (stage) => {
    const { client, world } = stage;
    const lease = await client.lease({ ttlMs: 60_000 });
    await client.put("app/w", "0", { lease });
    const others = [
      ...["app/", "app/b", "app/c", "app/x"].map((key) => [1, (other) => other.put(key, "other")]),
      [1, (other) => other.delete("app/b")],
      [0, (other) => other.put("app0", "other")],
      [0, (other) => other.put("app/w", "1", { lease })],
    ];
    for (const [status, interfere] of others) {
      expect((await shellOf(stage)(sync(), "b=0\nd=0")).status).toBe(0);
      // The writes of one client keep their order.
      const own = world.client();
      const transaction = own.transaction.bind(own);
      own.transaction = () => interfere(own) && transaction();
      expect((await shellOf(stage, () => own)(sync(), "b=0\nd=1")).status).toBe(status);
      expect(await client.get("app/d")).toBe(status === 0 ? "1" : "0");
    }
  }),
);

test(
  "a sync at the limit of a transaction works, and a larger one is refused, also in a dry run",
  onStage(async (stage) => {
    const run = shellOf(stage);
    const lines = (length, value) => Array.from({ length }, (_, at) => `k${at}=${value}\n`).join("");
    for (const value of "01")
      expect(await run(sync(), lines(5000, value))).toMatchObject({ status: 0, err: "" });
    for (const flag of ["", " --dry-run"])
      expect(await run(sync() + flag, lines(5001, 2))).toEqual(refusal(4, "sync longer prefixes"));
    expect(await stage.client.get("app/k0")).toBe("1");
  }),
);
