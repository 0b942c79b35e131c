import { expect, test } from "bun:test";
import { certifiedHostsOf, refuseOpenPorts } from "../../../src/config/exposure.ts";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { mainPortProtocolsOf } from "../../../src/config/main-port.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { ownServer } from "../../../src/replica/members/profile.ts";

const secure = "secure: true\nclusterKey: k\n";
const configOf = (text) => parseServerConfig(text, "n.yml").config;
const ipsOf = ({ host }) => (host === "far.localhost" ? ["127.0.0.1", "10.9.0.1"] : ["127.0.1.1", "::1"]);
const start = (text) => () => refuseOpenPorts(configOf(text), () => false, ipsOf);
const mutual = "tls: {cert: c, key: k, clientCa: a}\n";

test.each([
  "servers: [localhost]",
  "servers: [db.localhost]",
  "servers: [db1]\nlisten: 127.0.0.1:5001",
  "servers: [localhost]\nmetrics: {listen: '0.0.0.0:2381'}",
  "servers: [db1]\nsecure: false",
  `servers: [db1]\n${secure}etcd: {listen: 'http://127.0.0.1:2379'}`,
  `servers: [db1]\n${mutual}`,
  `me: 0\nservers: [db1, db2]\n${mutual}clusterKey: k`,
])("starts: %j", (text) => expect(start(text)).not.toThrow());

test.each([
  ["servers: [db1]", "db1:5001"],
  ["servers: [far.localhost]", "far.localhost:5001"],
  ["servers: [localhost]\nhttp: far.localhost:8001", "far.localhost:8001"],
  [`servers: [db1]\n${secure}etcd: {listen: 'http://far.localhost:2379'}`, "without TLS"],
  [`servers: [db1]\n${secure}insecurePeers: yes`, "only without secure: true"],
  ["servers: [db1]\nhttp: 8001", "clusterKey: /path/to/cluster.key"],
  ["servers: [db1]\nclusterKey: k\ntls: {cert: c, key: k}", "db1:5001"],
  ["servers: [localhost]\nhttp: 0.0.0.0:8001", "0.0.0.0:8001"],
  ["servers: [localhost]\netcd: 0.0.0.0:2379", "0.0.0.0:2379"],
  ["servers: [{ip: db1, peerPort: 2}]\nlisten: 127.0.0.1:5001", "db1:2"],
  [`servers: [db1]\n${mutual}insecurePeers: true`, "db1:5001"],
  [`servers: [db1]\n${mutual}etcd: {listen: 'http://db1:2379'}`, "http://db1:2379"],
  [`servers: [db1]\n${secure}etcd: {listen: 'http://db1:2379'}`, "without TLS"],
  ["servers: [db1]\nsecure: true", "clusterKey"],
  [`servers: [db1]\n${secure}etcd: 2379\nstandby: {of: 'http://e:2379', forward: true}`, "no login"],
  [
    `servers: [{ip: db1, peerPort: 2}]\n${secure}peerTls: {cert: c, key: k, verify: none}`,
    "verify each other",
  ],
])("is refused: %j", (text, reason) => expect(start(text)).toThrow(reason));

test.each(["true", "yes", "On", '"TRUE"', "ture"])(
  "KVRAFT_SECURE=false cannot override secure: %s",
  (word) => {
    const [text, given] = [
      `servers: [db1]\nsecure: ${word}\nclusterKey: k`,
      new GivenSettings({ KVRAFT_SECURE: "false" }),
    ];
    expect(() => parseServerConfig(text, "n.yml", given)).toThrow("unset the variable");
  },
);

test("a secure server advertises TLS for etcd's API, and has each advertised host in its certificate", () => {
  const config = configOf(
    `servers: [db1]\n${secure}etcd: db1:2379\nmembership: {clientUrls: ['https://lb:1']}`,
  );
  expect(ownServer(config).etcdUrl).toBe("https://db1:2379");
  expect(certifiedHostsOf(config)).toContain("lb");
});

test.each(["standby: URL", "listen: URL", "secure: URL"])("an error hides the password in %s", (line) => {
  const text = `servers: [db1]\n${line.replace("URL", `"kvrafts://u:1SECRET${"x".repeat(80)}@db1:5001"`)}`;
  expect(() => configOf(text)).toThrow(/^(?!.*SECRET)/s);
});

test.each([
  [`servers: [db1]\n${secure}`, ["http", "etcd"]],
  [`servers: [db1]\n${secure}protocols: [native]`, []],
  [`servers: [db1]\n${secure}protocols: [etcd, native]`, ["etcd"]],
  ["servers: [localhost]", []],
  ["servers: [localhost]\nhttp: 8001", ["http"]],
  ["servers: [localhost]\nhttp: 8001\netcd: 2379", ["http", "etcd"]],
  ["servers: [localhost]\netcd: {listen: 'unix://s', httpListen: '127.0.0.1:2382'}", []],
  ["servers: [db1]\nsecure: false\nhttp: 8001\netcd: 2379", []],
  ["servers: [db.localhost]\nsecure: false\nhttp: 8001", []],
  ["servers: [localhost]\nlisten: 0.0.0.0:5001\nsecure: false\nhttp: 8001\netcd: 2379", []],
  ["servers: [localhost]\nsecure: false\nhttp: db1:8001\netcd: db1:2379", []],
  ["servers: [localhost]\nprotocols: [native, http, etcd]", ["http", "etcd"]],
  ["servers: [localhost]\nprotocols: [native, etcd]\nhttp: 8001\netcd: {tokenTtl: 5m}", ["etcd"]],
])("the main port of %j also speaks %j", (text, protocols) =>
  expect(mainPortProtocolsOf(configOf(text))).toEqual(protocols),
);

test.each([
  [`${secure}protocols: [http]`, "native in it"],
  [`${secure}protocols: [native, grpc]`, "a list of native, http and etcd"],
  ["secure: false\nprotocols: [native, http]", "only with secure: true"],
  [`${secure}protocols: [native]\netcd: {tokenTtl: 5m}`, "etcd.listen"],
  [`${secure}etcd: {httpListen: 'https://db1:2382'}`, "etcd.listen"],
])("a setting that the main port cannot obey is refused: %j", (text, reason) =>
  expect(() => configOf(`servers: [db1]\n${text}`)).toThrow(reason),
);

test.each([
  ["", "https://db1:5001"],
  ["etcd: {tokenTtl: 5m}", "https://db1:5001"],
  ["etcd: 2379", "https://db1:5001"],
  ["etcd: {advertise: 'https://lb:443'}", "https://lb:443"],
  ["protocols: [native, http]", undefined],
])("with %j, the list of members names %j for etcd's API", (text, url) =>
  expect(ownServer(configOf(`servers: [db1]\n${secure}${text}`)).etcdUrl).toBe(url),
);
