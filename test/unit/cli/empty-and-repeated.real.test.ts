// Goal: no setting, variable or flag that is empty or given twice is passed over, unless that is listed here as harmless.
// A new one fails this test until somebody has decided about it.
import { describe, expect, test } from "bun:test";
import { globalFlags, parseCommandLine } from "../../../src/cli/args.ts";
import { commands } from "../../../src/cli/main/commands.ts";
import { permissionArgument } from "../../../src/cli/role/permission-words.ts";
import { clientArgumentsOf } from "../../../src/client/client-variables.ts";
import { clientVariables, GivenSettings, variableOf } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { serverSettings } from "../../../src/config/settings.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

const words = (text) => text.trim().split(/\s+/);

function errorOf(run) {
  try {
    run();
    return "";
  } catch (error) {
    return error.message;
  }
}

describe("the settings of a server", () => {
  const harmless = words(`
    timings.* tracing.* scrub.every logLevel logFormat slowRequest notifyWhen keySeparators bcryptCost certificateHosts
    rejoin rejoinsPerDay forceNewCluster insecurePeers metrics.listen http.* standby.forward backup.testEvery backup.region
    etcd.listen etcd.httpListen etcd.advertise etcd.progressInterval etcd.requestBytes etcd.transactionOperations
    etcd.connections etcd.gateway etcd.nativeClients etcd.snapshotFormat etcd.keepRevision etcd.dialect
    tls.clientAuth tls.maxVersion tls.selfSigned tls.crlCheck peerTls.verify peerTls.maxVersion peerTls.selfSigned
    peerTls.crlCheck membership.peerUrls membership.clientUrls membership.formation membership.healthyFor
    membership.learnersMax membership.whenRemoved limits.keyBytes limits.valueBytes limits.connections
    limits.requestsInFlight limits.clientOutputBytes limits.clientBytes limits.memtableBytes limits.segmentBytes
    limits.logTailEntries limits.agreementEntries limits.logTailBytes limits.uncommittedBytes limits.transferBytesPerSecond
  `);
  const paths = Object.entries(serverSettings).flatMap(([name, { keys }]) =>
    keys === undefined ? [name] : Object.keys(keys).map((key) => `${name}.${key}`),
  );
  /** A valid configuration in which each section is on. */
  const valid = {
    KVRAFT_SERVERS: "[{ip: localhost, port: 1, peerPort: 2}]",
    KVRAFT_ETCD_LISTEN: "localhost:3",
    KVRAFT_ETCD_HTTPLISTEN: "localhost:4",
    KVRAFT_HTTP_LISTEN: "localhost:5",
    KVRAFT_TLS_CERT: "c",
    KVRAFT_TLS_KEY: "k",
    KVRAFT_PEERTLS_CERT: "c",
    KVRAFT_PEERTLS_KEY: "k",
    KVRAFT_PEERTLS_CA: "a",
    KVRAFT_BACKUP_TO: "s3://bucket",
    KVRAFT_STANDBY_OF: "kvraft://db1:5001",
  };
  const problemOf = (text, variables) =>
    errorOf(() => parseServerConfig(text, "k.yml", new GivenSettings({ ...valid, ...variables })));
  const linesOf = (path, ...values) => {
    const [section, key] = path.split(".");
    const lines = values.map((value) =>
      key === undefined ? `${section}:${value}\n` : `  ${key}:${value}\n`,
    );
    return (key === undefined ? "" : `${section}:\n`) + lines.join("");
  };

  test("the list of harmless ones has no unknown name", () => {
    expect(problemOf(undefined, {})).toBe("");
    expect(harmless.filter((path) => !path.endsWith("*") && !paths.includes(path))).toEqual([]);
  });

  test.each(paths)("%s", (path) => {
    const [variable, isHarmless] = [
      variableOf(path),
      harmless.includes(path) || harmless.includes(path.replace(/\..*/, ".*")),
    ];
    const absent = problemOf(undefined, { [variable]: undefined });
    for (const problem of [
      problemOf(undefined, { [variable]: "" }),
      problemOf(linesOf(path, ""), { [variable]: undefined }),
    ])
      if (isHarmless) expect(problem === "").toBe(absent === "");
      else expect(problem).toContain(`${path}: found no value`);
    if (!isHarmless && path !== "membership.token")
      expect(problemOf(linesOf(path, ' ""'), { [variable]: undefined })).toContain(`${path}: found`);
    expect(problemOf(linesOf(path, " 1", " 2"), {})).toContain(`${path}: found the key a second time`);
  });

  test.each(["ip", "port", "peerPort"])("%s of an entry of servers", (key) => {
    const path = `servers[0].${key}`;
    expect(problemOf(undefined, { [variableOf(path)]: "" })).toContain(`${path}: found no value`);
  });
});

describe("the variables of a client", () => {
  // Without a file, the REPL keeps no history. Without the other variable, the server is verified.
  const harmless = ["KVRAFT_HISTFILE", "KVRAFT_INSECURE_SKIP_VERIFY"];

  async function commandWith(environment, ...flags) {
    const world = new World();
    world.environment = environment;
    const { status, err } = await world.run("put", "a", "1", ...flags);
    return { status, err, isOpened: world.opened !== undefined };
  }

  test.each(clientVariables)("%s", async (name) => {
    const problem = harmless.includes(name)
      ? ""
      : `Cannot use ${name}: it is empty; give it a value, or unset it`;
    expect(errorOf(() => clientArgumentsOf({ [name]: "" }, {}))).toBe(problem);
    expect(await commandWith({ [name]: "" })).toEqual(
      problem === ""
        ? { status: 0, err: "", isOpened: true }
        : { status: 2, err: `kvraft: ${problem}\n`, isOpened: false },
    );
  });

  test("an empty one is harmless if something else takes its place", async () => {
    const empty = Object.fromEntries(
      words("ENDPOINTS USER PASSWORD PASSWORD_FILE").map((name) => [`KVRAFT_${name}`, ""]),
    );
    for (const others of [
      { KVRAFT_URL: "kvraft://ada:p@db1" },
      { KVRAFT_ENDPOINTS: "db1", KVRAFT_USER: "ada", KVRAFT_PASSWORD: "p" },
    ]) {
      expect(clientArgumentsOf({ ...empty, ...others }, {})[1]).toMatchObject({ user: "ada", password: "p" });
      expect((await commandWith({ ...empty, ...others })).status).toBe(0);
    }
    expect((await commandWith({ ...empty, KVRAFT_PASSWORD: "p" }, "-e", "db1", "--user", "ada")).status).toBe(
      0,
    );
    const options = { token: "t", tls: {} };
    expect(clientArgumentsOf({ ...empty, KVRAFT_ENDPOINTS: "db1", KVRAFT_CACERT: "" }, options)[1]).toEqual(
      options,
    );
  });

  test("--endpoints keeps the login of KVRAFT_URL, so it does not take its place", async () => {
    expect((await commandWith({ KVRAFT_URL: "" }, "-e", "db1")).status).toBe(2);
  });
});

describe("the flags of the commands", () => {
  /** An empty value reads, stores or names exactly that, or takes a permission away. */
  const harmlessIfEmpty = {
    put: "value",
    get: "prefix default",
    list: "prefix start after",
    history: "prefix",
    locks: "prefix",
    watch: "prefix start",
    export: "prefix start",
    import: "prefix ignore-field",
    bench: "prefix",
    "role revoke": "prefix start",
    "snapshot restore": "token",
  };
  const collected = { init: "servers", import: "exclude ignore-field allow" };
  const overridden = ["output", "timeout"];
  const isIn = (list, command, flag) => words(list[command.name] ?? "").includes(flag.name);
  /** What a command needs beside the flag, so that nothing else refuses it. */
  const needed = {
    "role grant": "r read",
    "role revoke": "r read",
    undo: "1 --yes",
    rollback: "--to 1 --yes",
    delete: "--yes",
    list: "--depth 1",
  };

  test("role grant refuses an empty START of --range, and --end says it", async () => {
    const { status, err } = await new World().run("role", "grant", "r", "read", "--range", "", "m");
    expect([status, err]).toEqual([2, expect.stringContaining("write --end END")]);
    const { call, command } = parseCommandLine(["role", "grant", "r", "read", "--end", "m"], commands);
    expect(permissionArgument(call, command)).toEqual({
      access: "read",
      start: toUtf8(""),
      end: toUtf8("m"),
    });
  });

  // etcd's flags keep etcd's rules.
  test.each(commands.filter(({ name }) => name !== "etcd").map((command) => [command.name, command]))(
    "%s",
    async (name, command) => {
      const rest = needed[name]?.split(" ") ?? Array(command.argumentsMin).fill("x");
      const argsWith = (...flags) => [...name.split(" "), ...rest, ...flags];
      for (const flag of [...globalFlags, ...command.flags]) {
        if ((flag.value ?? flag.optionalValue) === undefined) continue;
        const usesOf = (...values) => values.map((value) => `--${flag.name}=${value}`);
        const problemOf = (...values) =>
          errorOf(() => parseCommandLine(argsWith(...usesOf(...values)), commands));
        const isAmongRest = rest.includes(`--${flag.name}`);

        if (isIn(harmlessIfEmpty, command, flag)) expect(problemOf("")).toBe("");
        else {
          const world = new World();
          const { status, err } = await world.run(...argsWith(...usesOf("")));
          expect([status, err, world.opened]).toEqual([
            2,
            expect.stringContaining(`--${flag.name} is empty`),
            undefined,
          ]);
        }

        // All that follows such a flag belongs to its program.
        if (flag.takesProgram) continue;
        const [first, second] = flag.name === "output" ? ["plain", "json"] : ["1s", "2s"];
        if (!isAmongRest) expect(problemOf(first, first)).toBe("");
        if (overridden.includes(flag.name)) expect(problemOf(first, second)).toBe("");
        else if (isIn(collected, command, flag)) {
          const { call } = parseCommandLine(argsWith(...usesOf(first, second)), commands);
          expect(call.repeated.get(flag.name)).toEqual([first, second]);
        } else
          expect(problemOf(first, second)).toMatch(
            new RegExp(`^--${flag.name} is given with . different values`),
          );
      }
    },
  );

  test("the spellings of one flag count together, and a later format or timeout wins", async () => {
    const world = new World();
    expect((await world.run("-e", "a", "put", "k", "1", "--endpoints", "b")).err).toContain(
      "with commas between",
    );
    expect((await world.run("get", "k", "--stale", "--stale=5s")).status).toBe(2);
    const { out } = await world.run(
      "--json",
      "--timeout",
      "1s",
      "put",
      "k",
      "1",
      "-o",
      "plain",
      "--timeout",
      "2s",
    );
    expect([out, world.opened.timeoutMs]).toEqual(["OK\n", 2000]);
  });

  test("init lists the servers of each --servers", async () => {
    const servers = ["10.0.0.1", "10.0.0.2,10.0.0.3"].flatMap((list) => ["--servers", list]);
    const { out } = await new World().run("init", "-", ...servers, "--insecure", "--yes");
    const { config } = parseServerConfig(out, "k.yml", new GivenSettings({ KVRAFT_ME: "0" }));
    expect(config.servers.map(({ host }) => host)).toEqual(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
  });
});
