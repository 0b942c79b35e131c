/** Reads the file of etcd's `--config-file`, whose keys are mostly the names of flags. */
import { isScalar, isSeq } from "yaml";
import { suggest } from "../../config/suggest.ts";
import { type Located, type Mapping, Problems, parseMapping, show } from "../../config/yaml-mapping.ts";
import { etcdFlags } from "./flag-table.ts";
import type { FlagValue } from "./given-flags.ts";

const tlsKeys = [
  "cert-file",
  "key-file",
  "client-cert-file",
  "client-key-file",
  "client-cert-auth",
  "trusted-ca-file",
  "auto-tls",
];

function prefixed(prefix: string, keys: readonly string[]): [string, string][] {
  return keys.map((key) => [key, prefix + key]);
}

/**
 * For each section of etcd's configuration file, maps its keys to flag names. `client-cert-allowed-cn` exists only there.
 */
const sections: ReadonlyMap<string, ReadonlyMap<string, string>> = new Map([
  [
    "client-transport-security",
    new Map([...prefixed("", tlsKeys), ...prefixed("client-cert-", ["allowed-cn", "allowed-hostname"])]),
  ],
  [
    "peer-transport-security",
    new Map([
      ...prefixed("peer-", [...tlsKeys, "skip-client-san-verification"]),
      ...prefixed("peer-cert-", ["allowed-cn", "allowed-hostname"]),
    ]),
  ],
  ["socket-options", new Map(prefixed("socket-", ["reuse-port", "reuse-address"]))],
  ["discovery-config", new Map(prefixed("discovery-", ["endpoints", "token"]))],
]);

const topKeys: ReadonlyMap<string, string> = new Map(
  [...etcdFlags].flatMap(([key, { name }]) => (name === "config-file" ? [] : [[key, name] as const])),
);

/** etcd passes over unknown keys, so they only cause warnings. Throws a KvraftError (CONFIG) that lists all problems. */
export function flagsOfFile(
  text: string,
  path: string,
  warn: (line: string) => void,
): Map<string, FlagValue> {
  const problems = new Problems(path, { lastKeyCounts: true, allowsEmpty: true });
  const values = new Map<string, FlagValue>();
  const read = (from: Mapping, flagOfKey: ReadonlyMap<string, string>): void => {
    for (const key of from.keys) {
      const found = from.get(key);
      if (found === undefined) continue;
      const [section, name] = [sections.get(found.key.toLowerCase()), flagOfKey.get(key.toLowerCase())];
      if (section !== undefined) read(from.mapping(key), section);
      else if (name !== undefined) {
        const items = isSeq(found.node) ? from.list(key, "a list")! : [found];
        const text = items.map((item) => textOf(item, problems)).join(",");
        values.set(name, { text, from: `${problems.nameOf(found.line)}: ${found.key}`, isOfFile: true });
      } else {
        const near = suggest(key, [...flagOfKey.keys(), ...sections.keys()]);
        problems.warn(
          found.line,
          `the unknown key ${show(found.key)} is ignored${near ? `; did you mean ${near}?` : ""}`,
        );
      }
    }
  };
  // Skip parsing if the file has only comments, as the default files of OS packages do.
  if (/^(?!---)[ \t]*[^\s#]/m.test(text))
    read(parseMapping(text, problems, "YAML with etcd's flags as keys, such as name: db1"), topKeys);
  if (values.size === 0)
    problems.warn(1, "the file sets nothing, so all defaults apply, also that of data-dir");
  problems.throwIfAny();
  for (const line of problems.warnings) warn(line);
  return values;
}

/** A number is taken as it is written, because it may be a name such as 007. */
function textOf({ node, scalar, line, key, shown }: Located, problems: Problems): string {
  if (scalar === undefined) problems.add(line, key, shown, "a value, or a list of values");
  return String((isScalar(node) && typeof scalar === "number" ? node.source : scalar) ?? "").trim();
}
