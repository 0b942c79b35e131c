import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import type { Context, Environment } from "../../../src/cli/context.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World as Shell } from "../../unit/cli/world.ts";
import { alice, type ClientStage, root, withUsers } from "./client-stage.ts";

const ok = { status: 0, out: "OK\n", err: "" };
const asRoot = { KVRAFT_USER: root.user, KVRAFT_PASSWORD: root.password };
const asAlice = { KVRAFT_USER: alice.user, KVRAFT_PASSWORD: alice.password };

/** Returns a function that runs a command line. `input` is the content of stdin, or the lines typed at a terminal. */
function shellOf({ as }: ClientStage, environment: Environment = asRoot, isTerminal = false) {
  return (line: string, input: string | string[] = "") => {
    const shell = new Shell();
    const openClient: Context["openClient"] = async (_, __, ___, options) => as(options);
    Object.assign(shell, { environment, openClient });
    shell.files.set("alice.txt", toUtf8(`${alice.password}\r\n`));
    shell.stdout.isTerminal = isTerminal;
    shell.stdin.isTerminal = Array.isArray(input);
    if (Array.isArray(input)) shell.answers.push(...input);
    else shell.input = [toUtf8(input)];
    return shell.run(...line.split(" "));
  };
}

const failure = (status: number, text: string) => ({ status, out: "", err: expect.stringContaining(text) });

test(
  "role show prints each permission as role revoke takes it",
  withUsers(async (stage) => {
    const run = shellOf(stage);
    const lines = [
      "read --all",
      'write "a b"',
      "readwrite --range c f",
      "read --start x",
      String.raw`read --prefix "\xff"`,
    ];
    const script = (verb: string) => lines.map((line) => `role ${verb} r ${line}\n`).join("");
    expect(await run("repl", `role add r\n${script("grant")}role show r\n`)).toEqual({
      ...ok,
      out: `${lines.join("\n")}\n`,
    });
    expect(JSON.parse((await run("role show r -o json")).out).permissions.slice(1)).toEqual([
      { access: "write", key: "a b" },
      { access: "readwrite", start: "c", end: "f" },
      { access: "read", start: "x" },
      { access: "read", prefixBase64: "/w==" },
    ]);
    const below = "role grant r read --end m\nrole show r\nrole revoke r read --end m\n";
    expect((await run("repl", below)).out).toContain("read --end m\n");
    expect(await run("repl", `${script("revoke")}role show r\nrole delete r\nrole list\n`)).toEqual({
      ...ok,
      out: "admin\nshop\n",
    });
    for (const flag of ["--prefix=", "--start="]) {
      expect(await run(`role grant shop read ${flag}`)).toEqual(failure(2, "write --all"));
      expect(await run("role grant shop read --all")).toEqual(ok);
      expect(await run(`role revoke shop read ${flag}`)).toEqual(ok);
    }
    expect(await run("role show r")).toEqual(failure(1, "role not found"));
    expect(await run("role grant shop read --range b a")).toEqual(failure(2, "START before the END"));
    expect(await run("role grant shop all k")).toEqual(failure(2, "read, write or readwrite"));
    for (const keys of ["", " a b", " a --prefix b", " --range a", " --range a b --prefix c", " a --all"])
      expect(await run(`role grant shop read${keys}`)).toEqual(failure(2, "exactly one of"));
  }),
);

test(
  "users are added, shown, changed and deleted",
  withUsers(async (stage) => {
    const run = shellOf(stage);
    expect(await run("user add bob", "one\n")).toEqual(ok);
    expect(await run("user add bob", "one\n")).toEqual(failure(1, "exists already"));
    expect(await run("user password bob", ["two", "too"])).toEqual(failure(2, "differ"));
    expect(await run("user password bob", ["two", "two"])).toMatchObject({ status: 0 });
    expect((await shellOf(stage, {})("auth status --user bob", ["two"])).out).toBe(
      "users are on; logged in as bob\n",
    );
    expect((await shellOf(stage, asRoot, true)("auth status")).out).toBe(
      "authentication is enabled; logged in as root\n",
    );
    for (const line of ["user grant bob shop", "user revoke alice shop", "user password bob --no-password"])
      expect(await run(line)).toEqual(ok);
    expect((await run("user show bob")).out).toBe(
      "user bob, without a password\nrole shop\n  readwrite --prefix shop/\n",
    );
    expect(await run("user delete bob")).toEqual(ok);
    expect((await run("user list")).out).toBe("alice\t-\nroot\tadmin\n");
    expect(await run("user delete root")).toEqual(failure(1, "last administrator"));
    expect(await run("auth disable")).toEqual(ok);
    expect(await run("auth enable")).toEqual({
      ...ok,
      err: expect.stringContaining("set clusterKey or peerTls"),
    });
  }),
);

test(
  "auth enable refuses to lock everybody out when no administrator has a password",
  withUsers(async (stage) => {
    await stage.admin.auth.disable();
    const run = shellOf(stage, {});
    expect(await run("user password root --no-password")).toEqual(ok);
    expect(await run("auth enable")).toEqual(failure(1, "no administrator has a password"));
    expect((await stage.client.auth.status()).isEnabled).toBe(false);
  }),
);

test(
  "a password comes from a variable or a file, never from the arguments, and is never printed",
  withUsers(async (stage) => {
    const put = (environment: Environment) => shellOf(stage, environment)("put shop/k v --user alice");
    expect(await put({ KVRAFT_USER: "root", KVRAFT_PASSWORD_FILE: "alice.txt" })).toEqual(ok);
    expect(await put({ KVRAFT_PASSWORD: "hidden" })).toEqual(failure(4, "password is wrong"));
    expect(await put({ KVRAFT_PASSWORD_FILE: "none" })).toEqual(failure(2, "does not exist"));
    expect(await put({ KVRAFT_PASSWORD: "a", KVRAFT_PASSWORD_FILE: "alice.txt" })).toEqual(
      failure(2, "both set"),
    );
    expect(await put({})).toEqual(failure(2, "not a terminal"));
    for (const line of ["status", "get k"])
      expect(await shellOf(stage, {})(line)).toEqual(failure(4, "--user"));
    const lines = [
      "get k --user a:hidden",
      "user add a:hidden",
      "user add a hidden",
      "user add a",
      "get k --password hidden",
      "--password hidden get k",
      "get k -e kvraft://a:hidden@db:5001",
    ];
    for (const line of lines)
      expect(await shellOf(stage)(line, "hidden\nhidden\n")).toEqual({
        status: 2,
        out: "",
        err: expect.not.stringContaining("hidden"),
      });
  }),
);

const warned = (text: string) => ({
  ...ok,
  err: expect.stringMatching(`^kvraft: warning: .*${RegExp.escape(text)}.*\n$`),
});

test(
  "a grant warns of a key that looks like a prefix or a pattern",
  withUsers(async (stage) => {
    const grant = (keys: string) => shellOf(stage)(`role grant shop write ${keys}`);
    expect(await grant("app/*")).toEqual(warned("only the key 'app/*', because * is no wildcard"));
    for (const keys of ["app/", "app/**", "--prefix app/*"])
      expect(await grant(keys)).toEqual(warned("grant --prefix app/"));
    expect(await grant("a/*/b")).toEqual(warned("grant each prefix by itself"));
    expect(await grant("it's$HOME:")).toEqual(warned(String.raw`--prefix 'it'\''s$HOME:'`));
    expect(await grant("\x1b/")).toEqual(warned("--prefix 1b2f --hex"));
    for (const keys of ["app", "--prefix app/", "--range a/ b/"]) expect(await grant(keys)).toEqual(ok);
    expect(await shellOf(stage)("role revoke shop write app/")).toEqual(ok);
  }),
);

test(
  "a grant of read warns that the role keeps write, and its remedy takes that away",
  withUsers(async (stage) => {
    const run = shellOf(stage);
    for (const keys of ["--prefix shop/", "--range shop/ shop0"])
      expect(await run(`role grant shop read ${keys}`)).toEqual(warned("may still write"));
    expect(await run("role grant shop read motd")).toEqual(ok);
    expect(await run("role revoke shop write --prefix shop/")).toEqual(ok);
    expect(await run("role grant shop read --prefix shop/")).toEqual(ok);
    expect(await shellOf(stage, asAlice)("put shop/a 1")).toEqual(failure(4, "Permission denied"));
  }),
);

test(
  "a grant of read inside of writable keys warns, and names each permission to revoke",
  withUsers(async (stage) => {
    const run = shellOf(stage);
    const grant = "role grant shop read --prefix shop/prod/";
    for (const keys of [
      "shop/prod/a",
      "--range -- -a shop/prod/b",
      "--start shop/prod/x",
      "--prefix shop/test/",
    ])
      await run(`role grant shop write ${keys}`);
    expect(await run("role grant shop read --prefix sho")).toEqual(ok);
    const granted = await run(grant);
    expect(granted).toEqual(warned("grant write again"));
    const remedies = granted.err.match(/(?<=kvraft )role revoke [^;\n]*/g);
    expect(remedies).toHaveLength(4);
    for (const remedy of remedies) expect(await run(remedy), remedy).toEqual(ok);
    expect(await run(grant)).toEqual(ok);
    for (const key of ["a", "c", "x"])
      expect(await shellOf(stage, asAlice)(`put shop/prod/${key} 1`)).toEqual(
        failure(4, "Permission denied"),
      );
    expect(await shellOf(stage, asAlice)("put shop/test/a 1")).toEqual(ok);
  }),
);

test(
  "a refused list or watch names what the user may read, and nothing of other roles",
  withUsers(async (stage) => {
    const { roles, users } = stage.admin;
    await Promise.all([roles.add("bank"), roles.add("extra")]);
    await roles.grant("bank", "read", { prefix: "bank/" });
    await roles.grant("extra", "write", { prefix: "inbox/" });
    for (const keys of ["motd", { prefix: "shop/" }, { prefix: "$a b/" }, { start: "c", end: "f" }])
      await roles.grant("extra", "read", keys);
    await users.grant("alice", "extra");
    const run = shellOf(stage, asAlice);
    const hint =
      "\nThis user may read:\n  --prefix '$a b/'\n  --start c --end f\n  the key motd\n  --prefix shop/\n";
    const refusal = { status: 4, out: "", err: expect.stringMatching(`^.*all keys${RegExp.escape(hint)}$`) };
    for (const line of ["list", "list --count", "list --stale", "watch", "export"])
      expect(await run(line), line).toEqual(refusal);
    expect(JSON.parse((await run("list -o json")).err).error.code).toBe("ErrPermission");
    expect(await run("list --start c --end f")).toEqual({ ...ok, out: "" });
    for (const role of ["shop", "extra"]) await users.revoke("alice", role);
    expect(await run("list")).toEqual(failure(4, "This user may read no keys"));
  }),
);

test(
  "a refusal stays as it is when no leader can name the readable keys",
  withUsers(async (stage) => {
    const { world } = stage;
    for (const machine of world.machines.slice(1)) await machine.stop();
    expect(await shellOf(stage, asAlice)("list --stale --timeout 30s")).toEqual({
      status: 4,
      out: "",
      err: expect.stringMatching(/^kvraft: Permission denied.*all keys\n$/),
    });
  }, 3),
);

test(
  "status warns of a login only while authentication is disabled",
  withUsers(async (stage) => {
    const status = (environment: Environment) => shellOf(stage, environment)("status");
    const table = { out: expect.stringContaining("leader") };
    expect(await status(asAlice)).toEqual({ ...ok, ...table });
    await stage.admin.auth.disable();
    for (const login of [asRoot, { ...asRoot, KVRAFT_USER: "unknown" }])
      expect(await status(login)).toEqual({ ...warned("authentication is disabled"), ...table });
    expect(await status({})).toEqual({ ...ok, ...table });
  }),
);

test(
  "only its owner can read an export, with or without a login",
  withUsers(async (stage) => {
    const directory = mkdtempSync("/tmp/kvraft-export-");
    using _ = { [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
    const modeOfExport = async (name: string, environment: Environment) => {
      const [before, path] = [process.umask(0o022), `${directory}/${name}`];
      const result = await shellOf(stage, environment)(`export ${path}`).finally(() => process.umask(before));
      expect(result).toEqual({ ...ok, out: "exported 0 keys\n" });
      return statSync(path).mode & 0o777;
    };
    expect(await modeOfExport("private", asRoot)).toBe(0o600);
    await stage.admin.auth.disable();
    expect(await modeOfExport("public", {})).toBe(0o600);
  }),
);
