import { expect, test } from "bun:test";
import { parseClientConfig } from "../../../src/config/client-config.ts";
import { GivenSettings, variableOf } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

// Goal: a line or a variable that a template has left empty never switches a protection off.

const servers = "servers: [{ip: localhost, port: 5001, peerPort: 6001}]\n";
const parse = (text: string, variables = {}) =>
  parseServerConfig(servers + text, "k.yml", new GivenSettings(variables)).config;

const tls = "tls:\n  cert: c\n  key: k\n";
const peerTls = "peerTls:\n  cert: c\n  key: k\n  ca: a\n";
const backup = "backup:\n  to: s3://bucket\n";
const standby = "standby:\n  of: kvraft://db1:5001\n";
const rules = ["crl", "allowedNames", "allowedHosts", "minVersion", "ciphers"];
const within = (text: string, keys: string[]) => keys.map((key) => [`${text.split(":")[0]}.${key}`, text]);

test.each(["tls", "peerTls", "backup", "standby"])("the empty section %s is refused", (name) => {
  expect(() => parse(`${name}:\n  # nothing\n`)).toThrow(`k.yml:2: ${name}: found no value`);
});

test.each([
  ["clusterKey", ""],
  ["auditLog", ""],
  ...within("tls:\n", ["cert"]),
  ...within("peerTls:\n", ["cert"]),
  ...within("backup:\n", ["to"]),
  ...within("standby:\n", ["of"]),
  ...within("etcd:\n  listen: localhost:2379\n", ["hosts"]),
  ...within(tls, ["clientCa", ...rules]),
  ...within(peerTls, rules),
  ...within(backup, ["keyFile", "kmsKey", "continuous"]),
  ...within(standby, ["tls", "ca", "cert"]),
])("an empty %s is refused, as a line and as a variable", (path, before) => {
  const line = path.replace(/^\w+\./, "  ");
  expect(() => parse(`${before}${line}:\n`)).toThrow(`${path}: found no value, which would mean`);
  const variable = variableOf(path);
  expect(() => parse(before, { [variable]: "" })).toThrow(`${variable}: ${path}: found no value`);
});

test("an empty value in braces, and an empty text, are refused too", () => {
  for (const text of [
    "backup: {to: }",
    "backup: {to: b, keyFile: }",
    "backup: {to: b, keyFile}",
    "backup: {}",
    "standby: {}",
    'backup: {to: ""}',
    'clusterKey: ""',
    'tls: ""',
  ])
    expect(() => parse(text)).toThrow("k.yml:2:");
});

test("an empty value is accepted if it switches nothing off, and so is an explicit null", () => {
  expect(parse("clusterKey:\n", { KVRAFT_CLUSTERKEY: "key" }).clusterKey).toEqual(["key"]);
  expect(parse("backup:\n", { KVRAFT_BACKUP_TO: "backups" }).backup?.to).toBe("backups");
  const unused = {
    KVRAFT_BACKUP_KEYFILE: "",
    KVRAFT_TLS_CRL: "",
    KVRAFT_LOGLEVEL: "",
    KVRAFT_BACKUP_KEEP: "",
    KVRAFT_ETCD_WALDIR: "",
  };
  expect(parse("limits:\nhttp:\ntls: null\nclusterKey: ~\nbackup: null\nhistory: {}\n", unused)).toEqual(
    parse(""),
  );
});

test("an empty variable is not passed over in favour of the file", () => {
  expect(() => parse("dataDir: /old\n", { KVRAFT_DATADIR: "" })).toThrow("which would mean that of the file");
});

test("an empty token in quotes matches any", () => {
  expect(parse('membership: {token: ""}').membership).toEqual({ token: "" });
});

test.each(["ca", "cert", "key"])("an empty tls.%s in the file of a client is refused", (key) => {
  expect(() => parseClientConfig(`servers: [db1:5001]\ntls:\n  ${key}:\n`, "c.yml")).toThrow(
    `c.yml:3: tls.${key}: found no value`,
  );
});

test.each(["tls", "clusterId"])("an empty %s in the file of a client is refused", (key) => {
  expect(() => parseClientConfig(`servers: [db1:5001]\n${key}:\n`, "c.yml")).toThrow(
    `c.yml:2: ${key}: found no value`,
  );
});
