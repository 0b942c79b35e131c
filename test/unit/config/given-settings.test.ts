import { expect, test } from "bun:test";
import { defaultLimits, defaultTimings } from "../../../src/config/defaults.ts";
import { GivenSettings, variableOf } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { KvraftError } from "../../../src/lib/error.ts";

type Variables = Record<string, string>;

const file = `me: 0
servers: [{ip: a, port: 1}, {ip: b, port: 1}, {ip: c, port: 1}]
limits: {connections: 10}
`;

function parsed(text: string | undefined, variables: Variables, flags: Variables = {}) {
  const given = new GivenSettings(variables, new Map(Object.entries(flags)));
  return parseServerConfig(text, text === undefined ? "the environment" : "n.yml", given);
}

function problemsOf(text: string | undefined, variables: Variables, flags: Variables = {}): string {
  try {
    parsed(text, variables, flags);
  } catch (error) {
    if (error instanceof KvraftError && error.code === "CONFIG") return error.message;
    throw error;
  }
  return "none";
}

test("a flag overrides a variable, and a variable overrides the file", () => {
  expect(parsed(file, {}).config.me).toBe(0);
  expect(parsed(file, { KVRAFT_ME: "1" }).config.me).toBe(1);
  expect(parsed(file, { KVRAFT_ME: "1" }, { me: "2" }).config).toMatchObject({
    me: 2,
    dataDir: "data/server3",
  });
  expect(parsed(file, { KVRAFT_ME: "" }, { me: "2" }).config.me).toBe(2);
  expect(parsed(file, { KVRAFT_LIMITS_CONNECTIONS: "" }).config.limits.connections).toBe(10);
  const { config } = parsed(file, { KVRAFT_LIMITS_KEYBYTES: "1KiB", KVRAFT_SERVERS_1_PORT: "7" });
  expect(config.limits).toEqual({ ...defaultLimits, connections: 10, keyBytes: 1024 });
  expect(config.servers[1]).toEqual({ host: "b", port: 7 });
});

test("every setting of a server can be a variable, and then no file is needed", () => {
  const someLimits = { ...defaultLimits, connections: 10, quotaBytes: 1024 ** 3 };
  const limits = Object.entries(someLimits).map(([key, value]) => [
    variableOf(`limits.${key}`),
    `${value + 1}`,
  ]);
  const timings = Object.entries(defaultTimings).map(([key, value]) => [
    variableOf(`timings.${key.replace(/Ms$/, "")}`),
    `${value + 1}ms`,
  ]);
  const variables: Variables = {
    ...Object.fromEntries([...limits, ...timings]),
    KVRAFT_ME: "1",
    KVRAFT_SERVERS: "[{ip: a, port: 1}, {ip: b, port: 1, peerPort: 2, name: beta}, {ip: c, port: 1}]",
    KVRAFT_LISTEN: "[::]:1",
    KVRAFT_PEERLISTEN: "0.0.0.0:2",
    KVRAFT_DATADIR: "#1",
    KVRAFT_HISTORY_REVISIONS: "0",
    KVRAFT_HISTORY_AGE: "2h",
    KVRAFT_HISTORY_BYTES: "1MiB",
    KVRAFT_LOGLEVEL: "warn",
  };
  const plusOne = (numbers: object) =>
    Object.fromEntries(Object.entries(numbers).map(([key, value]) => [key, Number(value) + 1]));
  expect(parsed(undefined, variables)).toEqual({
    config: {
      hasGivenTimings: true,
      me: 1,
      servers: [
        { host: "a", port: 1 },
        { host: "b", port: 1, peerPort: 2, name: "beta" },
        { host: "c", port: 1 },
      ],
      listen: { host: "::", port: 1 },
      peerListen: { host: "0.0.0.0", port: 2 },
      dataDir: "#1",
      limits: plusOne(someLimits) as unknown as typeof defaultLimits,
      timings: plusOne(defaultTimings) as unknown as typeof defaultTimings,
      history: { revisions: 0, ageMs: 7_200_000, bytes: 1024 ** 2, leastMs: 60_000, automatic: true },
      logLevel: "warn",
    },
    warnings: [],
  });
});

test("a problem names the variable or the flag that has it", () => {
  const golden: [string | undefined, Variables, Variables, string][] = [
    [file, { KVRAFT_ME: "x" }, {}, 'KVRAFT_ME: me: found "x"; wanted a whole number from 0 to 2'],
    [file, { KVRAFT_ME: "1" }, { me: "3" }, '--me: me: found "3"; wanted a whole number from 0 to 2'],
    [
      undefined,
      { KVRAFT_SERVERS: "a,b,c" },
      {},
      "KVRAFT_ME: me: found nothing; wanted this server's index in servers, from 0 to 2, as in me: 0 or --me 0",
    ],
    [
      undefined,
      { KVRAFT_ME: "0", KVRAFT_SERVERS: "1,2" },
      {},
      'KVRAFT_SERVERS: servers: found "1,2"; wanted a list of 1 to 15 servers, as in servers: [localhost:5001]',
    ],
    [
      undefined,
      { KVRAFT_ME: "0", KVRAFT_SERVERS: "[{ip: a, port: 0}]" },
      {},
      "KVRAFT_SERVERS: servers[0].port: found 0; wanted a port from 1 to 65535",
    ],
    [
      file,
      { KVRAFT_DATA_DIR: "/data" },
      {},
      "KVRAFT_DATA_DIR: this environment variable is no setting; did you mean KVRAFT_DATADIR?",
    ],
    [file, { KVRAFT_DATADIR: "/d\ufffd" }, {}, "KVRAFT_DATADIR: found no UTF-8 text; wanted text"],
  ];
  for (const [text, variables, flags, problem] of golden)
    expect(problemsOf(text, variables, flags)).toBe(problem);
});

test("variables that are not similar to a setting give one warning, because Kubernetes sets some", () => {
  const variables = {
    KVRAFT_ENDPOINTS: "a:1",
    KVRAFT_SERVICE_HOST: "10.0.0.1",
    KVRAFT_SERVICE_PORT: "5001",
    KVRAFT_PORT: "tcp://10.0.0.1:5001",
    KVRAFT_PORT_5001_TCP: "tcp://10.0.0.1:5001",
    KVRAFT_PORT_5001_TCP_PROTO: "tcp",
    KVRAFT_PORT_5001_TCP_PORT: "5001",
    KVRAFT_PORT_5001_TCP_ADDR: "10.0.0.1",
    KVRAFT_VERSION: "0.2.0",
  };
  const names = Object.keys(variables).slice(1).join(", ");
  expect(parsed(file, variables).warnings).toEqual([
    `these environment variables are no settings and are ignored: ${names}`,
  ]);
});
