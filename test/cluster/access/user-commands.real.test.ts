import { expect, test } from "bun:test";
import type { Context, Environment } from "../../../src/cli/context.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World as Shell } from "../../unit/cli/world.ts";
import { alice, type ClientStage, root, withUsers } from "./client-stage.ts";

const ok = { status: 0, out: "OK\n", err: "" };
const asRoot = { KVRAFT_USER: root.user, KVRAFT_PASSWORD: root.password };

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
      'read --prefix ""',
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
    expect(await run("repl", `${script("revoke")}role show r\nrole delete r\nrole list\n`)).toEqual({
      ...ok,
      out: "admin\nshop\n",
    });
    expect(await run("role show r")).toEqual(failure(1, "role not found"));
    expect(await run("role grant shop read --range b a")).toEqual(failure(2, "START before the END"));
    expect(await run("role grant shop all k")).toEqual(failure(2, "read, write or readwrite"));
    for (const keys of ["", " a b", " a --prefix b", " --range a", " --range a b --prefix c"])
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
