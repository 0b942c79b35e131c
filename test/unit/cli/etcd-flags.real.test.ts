import { expect, test } from "bun:test";
import { networkInterfaces } from "node:os";
import { flagsOfFile } from "../../../src/cli/etcd/config-file.ts";
import { etcdFlags } from "../../../src/cli/etcd/flag-table.ts";
import { flagsOfArguments, flagsOfVariables, GivenFlags } from "../../../src/cli/etcd/given-flags.ts";
import { translateFlags } from "../../../src/cli/etcd/translate.ts";
import { reloadConfig } from "../../../src/config/reload.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

const historyMax = { revisions: 1e12, ageMs: 10 * 366 * 86_400_000, bytes: 1024 ** 4 };

function translated(values, hasData = false, warnings = []) {
  const yaml = translateFlags(new GivenFlags(values), hasData, (line) => warnings.push(line));
  return { ...parseServerConfig(yaml, "flags").config, warnings };
}
const argumentsOf = (line) => flagsOfArguments(line.split(/\s+/).filter(Boolean));
const of = (line, hasData = false) => translated(argumentsOf(line), hasData);
function ofFile(text) {
  const warnings = [];
  return translated(
    flagsOfFile(text, "etcd.yml", (line) => warnings.push(line)),
    false,
    warnings,
  );
}

const clientTls = "--listen-client-urls=https://10.0.0.7:2379 --cert-file=c --key-file=k";
const peerTls = "--listen-peer-urls=https://10.0.0.7:2380 --peer-cert-file=c --peer-key-file=k";

test("no flags give etcd's defaults, and no quota", () => {
  expect(of("")).toMatchObject({
    dataDir: "default.etcd",
    servers: [{ name: "default", host: "localhost", port: 2380 }],
    etcd: { listen: [{ host: "127.0.0.1", port: 2379, isTls: false }], snapshotFormat: "etcd" },
    membership: {
      clientUrls: ["http://localhost:2379"],
      reservedOnly: true,
      healthyForMs: 5000,
      learnersMax: 1,
    },
    timings: { heartbeatMs: 100, electionMinMs: 1000 },
    history: { automatic: false },
    limits: { quotaBytes: 0 },
    bcryptCost: 10,
    warnings: [],
  });
});

test("the translation reads each flag that the table calls translated", () => {
  const asked = new Set(["config-file"]);
  const lines = [
    `${clientTls} ${peerTls} --peer-trusted-ca-file=a`,
    "--listen-client-urls=https://a:1 --auto-tls",
    peerTls,
    "--enable-distributed-tracing",
  ];
  for (const line of lines) {
    const flags = new GivenFlags(argumentsOf(line));
    flags.values.get = (name) => asked.add(name) && Map.prototype.get.call(flags.values, name);
    translateFlags(flags, false, () => {});
  }
  const names = [...etcdFlags.values()].filter(({ fate }) => fate === "translated").map(({ name }) => name);
  expect([...asked].sort()).toEqual([...new Set(names), "client-cert-allowed-cn"].sort());
});

test.each([
  ["-name PG-Node2 --name=007", { dataDir: "007.etcd", servers: [{ name: "007" }] }],
  [
    "--election-timeout 5000 --heartbeat-interval 250",
    { timings: { heartbeatMs: 250, electionMaxMs: 10_000 } },
  ],
  ["--auto-compaction-retention=8", { history: { ...historyMax, ageMs: 8 * 3_600_000 } }],
  ["--auto-compaction-retention=1h30m", { history: { ageMs: 5_400_000 } }],
  [
    "--auto-compaction-mode=revision --auto-compaction-retention=1000",
    { history: { ...historyMax, revisions: 1000 } },
  ],
  ["--quota-backend-bytes -1", { limits: { quotaBytes: 0 } }],
  ["--quota-backend-bytes=53248", { limits: { quotaBytes: 53_248, segmentBytes: 13_312 } }],
  ["--experimental-watch-progress-notify-interval=5s", { etcd: { progressIntervalMs: 5000 } }],
  [
    "--max-request-bytes=33554432",
    { etcd: { requestBytes: 2 ** 24 }, warnings: [expect.stringContaining("16MiB is used")] },
  ],
  [
    "--listen-client-urls=http://[::1]:1,unix:///a/b",
    { etcd: { listen: [{ host: "::1" }, { path: "/a/b" }] } },
  ],
  ["--listen-peer-urls=http://[::1]:1,http://10.0.0.7:1", { morePeerListen: [{ host: "10.0.0.7" }] }],
  [
    "--initial-advertise-peer-urls=http://0.0.0.0:2380 --initial-cluster=default=http://0.0.0.0:2380",
    { me: 0 },
  ],
  [
    `${clientTls} --trusted-ca-file=a`,
    { tls: { clientAuth: "required", rules: { certificateLogin: false } }, insecurePeers: true },
  ],
  [`${peerTls} --peer-trusted-ca-file=a`, { peerTls: { rules: { verify: "address" } }, warnings: [] }],
  [peerTls, { insecurePeers: true, warnings: [expect.stringContaining("not authenticated")] }],
  ["--client-cert-auth", { warnings: [expect.stringContaining("have no effect")] }],
  [
    "--snapshot-count=1 --unsafe-no-fsync --proxy=off --force-new-cluster=false",
    { warnings: ["These flags of etcd have no effect in kvraft: --snapshot-count, --unsafe-no-fsync"] },
  ],
])("%s", (line, wanted) => expect(of(line)).toMatchObject(wanted));

test.each([
  ["--datadir=a", "did you mean --data-dir?"],
  ["--client-cert-auth true", '"true" is no flag'],
  ["--client-cert-auth=", "needs a value"],
  ["--name=a\x1b", "without control characters"],
  ["--join=a:1", "etcdctl member add"],
  ["--name", "needs a value"],
  ["grpc-proxy start", "etcd's own binary"],
  ["--discovery-srv=example.org", "--initial-cluster"],
  ["--quota-backend-bytes=8GB", "wanted a whole number"],
  ["--listen-client-urls=127.0.0.1:2379", "wanted URLs"],
  ["--listen-client-urls=https://a:1", "--cert-file: found nothing"],
  [`${clientTls} --client-cert-auth`, "--trusted-ca-file: found nothing"],
  [`${peerTls} --peer-cert-allowed-cn=a`, "--peer-trusted-ca-file: found nothing"],
  [`${clientTls} --cipher-suites=TLS_RSA_WITH_RC4_128_SHA`, "wanted one of TLS_ECDHE"],
  ["--auth-token=jwt,pub-key=a", "no token that others sign"],
  ["--name=c --initial-cluster=a=http://a:2380", "a list that has this member"],
  ["--name=a --initial-cluster=a=http://a:2380,b=https://b:2380", "all http, or all https"],
  ["--name=a --listen-peer-urls=unix://a:1 --initial-cluster=a=unix://a:1,b=unix://b:1", "one member"],
  ["--listen-peer-urls=unix://a:1 --initial-cluster-state=existing", "one member"],
  ["--listen-peer-urls=unix://a:1,http://127.0.0.1:2380", "only Unix sockets"],
  ["--initial-cluster-state=existing", "etcdctl member add"],
])("%s is refused", (line, text) => expect(() => of(line)).toThrow(text));

test("a directory with data ignores the flags for the first start, and can never form from them", () => {
  expect(of("--name=c --initial-cluster=a=http://a:2380", true).membership.state).toBe("existing");
  expect(of("--discovery-srv=example.org --initial-cluster-state=existing", true).warnings).toHaveLength(1);
});

test("members that need no authentication cannot rejoin", () => {
  const yaml = translateFlags(new GivenFlags(argumentsOf(peerTls)), false, () => {});
  expect(() => parseServerConfig(`${yaml}rejoin: true`, "flags")).toThrow(
    "any machine could replace a member",
  );
});

test("a reload changes neither how peers are verified, nor the quota to less than two segments", () => {
  const running = of(`${peerTls} --peer-trusted-ca-file=a`);
  const { config, restart } = reloadConfig(running, of(`${peerTls} --quota-backend-bytes=100000`));
  expect(config).toEqual(running);
  expect(restart).toContain("peerTls");
});

test("an empty variable is absent, and an unknown one is named", () => {
  const { values, unknown } = flagsOfVariables({
    ETCD_NAME: "",
    ETCD_DATA_DIR: "d",
    ETCD_VERSION: "3.5",
    ETCDCTL_API: "3",
  });
  expect([translated(values), unknown]).toEqual([of("--data-dir=d"), ["ETCD_VERSION"]]);
});

test("a file gives what its flags give", () => {
  const file = `name: 007
data-dir:
listen-client-urls: https://10.0.0.7:2379
listen-peer-urls: 'https://10.0.0.7:2380'
log-outputs: [stderr, stdout]
proxy: off
client-transport-security: &files
  cert-file: c
  key-file: k
  trusted-ca-file: a
  client-cert-auth: yes
peer-transport-security:
  <<: *files
  allowed-cn: [x, y]
`;
  const more = "--trusted-ca-file=a --client-cert-auth --peer-trusted-ca-file=a --peer-cert-allowed-cn=x,y";
  expect(ofFile(file)).toEqual(of(`--name=007 --log-outputs=stderr,stdout ${clientTls} ${peerTls} ${more}`));
  expect(ofFile("---\n# name: a\n")).toEqual({
    ...of(""),
    warnings: [expect.stringContaining("sets nothing")],
  });
  expect(ofFile("max-txn-ops: 500.0")).toEqual(of("--max-txn-ops=500"));
});

test("a duration in a file has a unit, or counts nanoseconds", () => {
  for (const value of ["1m", 60_000_000_000])
    expect(ofFile(JSON.stringify({ "watch-progress-notify-interval": value })).etcd.progressIntervalMs).toBe(
      60_000,
    );
});

test("a problem in a file names its line", () => {
  expect(ofFile("name: a\ndatadir: b").warnings).toEqual([
    'etcd.yml:2: the unknown key "datadir" is ignored; did you mean data-dir?',
  ]);
  expect(() => ofFile("name: a\nmax-txn-ops: many")).toThrow('etcd.yml:2: max-txn-ops: found "many"');
  expect(() => ofFile('ETCD_NAME="a"')).toThrow("wanted YAML with etcd's flags as keys");
});

test.each([
  ["--trusted-ca-file=a", "clients"],
  ["--client-crl-file=a", "clients"],
  ["--client-cert-allowed-hostname=a", "clients"],
  ["--peer-trusted-ca-file=a", "peers"],
  ["--peer-cert-allowed-cn=a", "peers"],
  [
    "--listen-metrics-urls=https://a:1 --cert-file=c --key-file=k --trusted-ca-file=a --client-cert-auth",
    "clients",
  ],
])("%s warns that it does not protect plain URLs", (line, who) => {
  expect(of(line).warnings.join()).toContain(`The TLS flags for ${who} have no effect`);
});

test("a plain client URL beside one that needs a certificate is named", () => {
  const line = `${clientTls} --trusted-ca-file=a --listen-client-http-urls=http://10.0.0.7:1`;
  expect(of(line).warnings.join()).toContain("Clients need no certificate on http://10.0.0.7:1");
});

const hasIpv6 = Object.values(networkInterfaces())
  .flat()
  .some(({ address }) => address === "::1");

test.if(hasIpv6)("0.0.0.0 stands for the addresses of both families, as in Go", () => {
  const line = "--listen-client-urls=http://0.0.0.0:1,http://[::]:1 --listen-peer-urls=http://0.0.0.0:2";
  expect(of(`${line} --listen-metrics-urls=http://:3`)).toMatchObject({
    etcd: { listen: [{ host: "::", port: 1 }] },
    peerListen: { host: "::", port: 2 },
    metrics: { listen: [{ host: "::", port: 3 }] },
  });
});

test("the last of a repeated key counts, with a warning", () => {
  expect(ofFile("name: a\nname: b\n")).toMatchObject({
    dataDir: "b.etcd",
    warnings: ["etcd.yml:2: name is repeated, so line 1 is ignored"],
  });
});

test("a member that has moved takes its advertised peer URL, and not the old one of --initial-cluster", () => {
  const urlsOf = (listed, own) =>
    of(`--name=a --initial-cluster=a=http://${listed}:1 --initial-advertise-peer-urls=http://${own}:1`, true)
      .membership.peerUrls;
  expect(urlsOf("10.0.0.1", "10.0.0.12")).toEqual(["http://10.0.0.12:1"]);
  expect(urlsOf("old", "new")).toEqual(["http://new:1"]);
  for (const alias of ["10.0.0.1", "db.example"]) expect(urlsOf("db", alias)).toEqual(["http://db:1"]);
});

test("the quota never shortens the history", () => {
  for (const flags of ["", "--auto-compaction-retention=1"]) expect(of(flags).etcd.keepHistory).toBe(true);
});

test("the flags of tracing have etcd's defaults, and its rate per million", () => {
  const on = "--experimental-enable-distributed-tracing";
  const endpoint = { host: "localhost", port: 4317, isTls: false };
  expect(of(on).tracing).toEqual({ endpoint, sampleRate: 0, serviceName: "etcd" });
  const all = ["address=dns:///b:1", "sampling-rate=1", "service-name=db", "instance-id=007"]
    .map((flag) => `--distributed-tracing-${flag}`)
    .join(" ");
  const tracing = {
    endpoint: { host: "b", port: 1 },
    sampleRate: 1e-6,
    serviceName: "db",
    instanceId: "007",
  };
  expect(of(`${on} ${all}`)).toMatchObject({ tracing, warnings: [] });
  expect(() => of(`${on} --distributed-tracing-sampling-rate=1000001`)).toThrow("per million");
  for (const line of [all, `${on} --distributed-tracing-address=unix:///otlp`]) {
    expect(of(line).tracing).toBeUndefined();
    expect(of(line).warnings).toEqual([expect.stringContaining("--distributed-tracing-address")]);
  }
});
