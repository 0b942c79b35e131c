import { expect, test } from "bun:test";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { reloadConfig } from "../../../src/config/reload.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

const configOf = (text: string, variables = {}) =>
  parseServerConfig(
    `me: 0\nservers: [{ip: own, port: 1, peerPort: 2}, {ip: next, port: 1, peerPort: 2}]\n${text}`,
    "n.yml",
    new GivenSettings(variables),
  ).config;
const standbyOf = (text: string) => configOf(`standby: ${text}`).standby;

test.each([
  "'kvraft://a:1,b:2'",
  "'KVRAFT://A:1, kvraft://b:2/'",
  "['kvraft://a:1', 'b:2']",
  "'kvraft://a:1,b:2,a:1'",
])("of: %s names two servers of kvraft", (of) =>
  expect(standbyOf(`{of: ${of}}`)).toEqual({
    of: "kvraft://a:1,b:2",
    kind: "kvraft",
    servers: [
      { host: "a", port: 1 },
      { host: "b", port: 2 },
    ],
  }),
);

test("variables can set each key", () => {
  expect(configOf("").standby).toBeUndefined();
  const variables = {
    KVRAFT_STANDBY_OF: "https://[::1]:2379,https://b:2379",
    KVRAFT_STANDBY_FORWARD: "true",
    KVRAFT_STANDBY_CA: "ca.crt",
    KVRAFT_STANDBY_CERT: "a.crt",
    KVRAFT_STANDBY_KEY: "a.key",
    KVRAFT_STANDBY_USER: "root",
    KVRAFT_STANDBY_PASSWORDFILE: "password",
  };
  expect(configOf("etcd: {listen: 'own:2379'}", variables).standby).toEqual({
    of: "https://[::1]:2379,https://b:2379",
    kind: "etcd",
    servers: [
      { host: "::1", port: 2379 },
      { host: "b", port: 2379 },
    ],
    tls: { ca: "ca.crt", cert: "a.crt", key: "a.key" },
    user: "root",
    passwordFile: "password",
    forward: true,
  });
});

test.each([
  ["{of: 'http://a:1'}", undefined],
  ["{of: 'https://a:1'}", {}],
  ["{of: 'kvraft://a:1', tls: true}", {}],
  ["{of: 'kvraft://a:1', ca: c}", { ca: "c" }],
  ["{of: 'kvraft://a:1', cert: c, key: k}", { cert: "c", key: "k" }],
])("TLS of %s", (text, tls) => expect(standbyOf(text)?.tls).toEqual(tls));

test.each([
  ["{forward: true}", "standby.of: found nothing"],
  ["{of: 'a:1'}", "wanted kvraft://HOST:PORT"],
  ["{of: 'http://a'}", "each with its port"],
  ["{of: 'http://a:1/v3'}", "each with its port"],
  ["{of: 'kvraft://0.0.0.0:1'}", "each with its port"],
  ["{of: 'unix://a:1'}", "each with its port"],
  ["{of: []}", "each with its port"],
  ["{of: 'kvraft://a:1,http://b:1'}", "found kvraft:// and http://"],
  ["{of: 'http://a:1,https://b:1'}", "found http:// and https://"],
  ["{of: 'http://a:1', ca: c}", "standby.ca: found it with http://; wanted https://"],
  ["{of: 'http://a:1', tls: true}", "standby.tls: found it with http://"],
  ["{of: 'https://a:1', tls: false}", "wanted true, because of https://"],
  ["{of: 'kvraft://a:1', tls: false, ca: c}", "wanted true, because of standby.ca"],
  ["{of: 'kvraft://a:1', cert: c}", "standby.key: found nothing"],
  ["{of: 'kvraft://a:1', user: u}", "standby.passwordFile: found nothing"],
  ["{of: 'kvraft://a:1', passwordFile: p}", "standby.user: found nothing"],
  ["{of: 'kvraft://a:1', password: p}", "did you mean passwordFile?"],
  ["{of: 'kvraft://a:1', forward: true}", "only with a source that is etcd"],
  ["{of: 'http://a:1', forward: true}", "wanted etcd.listen beside it"],
  ["{of: 'kvraft://a:1,next:1'}", "found next:1, an address of this cluster"],
  ["{of: 'kvraft://own:2'}", "found own:2, an address of this cluster"],
  ["{of: 'http://localhost:2379'}\netcd: {listen: '0.0.0.0:2379'}", "an address of this cluster"],
  ["{of: 'http://own:2379'}\netcd: {listen: '0.0.0.0:2379'}", "an address of this cluster"],
])("standby: %s is refused", (text, problem) => expect(() => standbyOf(text)).toThrow(problem));

test("a source on another host may have the port on which this server listens at all addresses", () => {
  expect(standbyOf("{of: 'http://a:2379'}\netcd: {listen: '0.0.0.0:2379'}")?.of).toBe("http://a:2379");
});

test.each([
  "{of: 'https://root:secret@a:1'}",
  "{of: 'https://a:1', user: 'root:secret', passwordFile: p}",
  "{of: 'https://a:1', cert: c, key: '-----BEGIN secret'}",
])("the refusal of %s does not show the secret", (text) => {
  expect(() => standbyOf(text)).toThrow(/^(?!.*secret).*standby\./s);
});

test("a new source waits for a restart", () => {
  const [running, file] = ["a", "b"].map((host) => configOf(`standby: {of: 'kvraft://${host}:1'}`));
  expect(reloadConfig(running!, file!)).toEqual({ config: running!, changed: [], restart: ["standby"] });
});

test("a secure server uses its cluster key only at a kvraft source for which nothing else is set", () => {
  const usesKey = (standby: string, variables = {}) =>
    configOf(`secure: true\nclusterKey: cluster.key\nstandby: {${standby}}`, variables).standby
      .usesClusterKey;
  const of = "of: 'kvraft://a:1'";
  expect(usesKey(of)).toBe(true);
  for (const more of [
    "urlFile: u",
    "user: u, passwordFile: p",
    "cert: c, key: k",
    "ca: c",
    "tls: true",
    "tls: false",
  ])
    expect(usesKey(`${of}, ${more}`)).toBeUndefined();
  expect(usesKey(of, { KVRAFT_STANDBY_TLS: "false" })).toBeUndefined();
  expect(usesKey("of: 'https://a:1'")).toBeUndefined();
});
