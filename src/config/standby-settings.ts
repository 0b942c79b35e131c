import {
  type Address,
  formatAddress,
  isAnyHost,
  isLoopbackAddress,
  parseFindableAddress,
  placeOf,
} from "../lib/address.ts";
import type { SourceKind } from "../lib/standby-status.ts";
import { looksLikeKey } from "../lib/text.ts";
import { readBoolean, readPath } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** The cluster that a standby follows, and how it logs in there. */
export interface StandbySettings {
  /** The setting `standby.of`, as messages show it. */
  readonly of: string;
  readonly kind: SourceKind;
  readonly servers: readonly Address[];
  /** Present if the source is reached with TLS. */
  readonly tls?: SourceTls | undefined;
  readonly user?: string | undefined;
  readonly passwordFile?: string | undefined;
  /** Whether writes of etcd's API go to the source. */
  readonly forward?: boolean | undefined;
}

/** Paths of PEM files. Without `ca`, the public CAs count. */
interface SourceTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** The server's other settings, against which the section `standby` is checked. Invalid ones are left out. */
interface Beside {
  /** The addresses of all servers, for clients and for members. */
  readonly addresses: readonly Address[];
  readonly ownHost: string | undefined;
  readonly listens: readonly Address[];
  readonly levelMax: number | undefined;
}

interface Source {
  readonly scheme: string;
  readonly servers: readonly Address[];
}

const keys = ["of", "forward", "tls", "ca", "cert", "key", "user", "passwordFile"];
const wantedSource = "kvraft://HOST:PORT,HOST:PORT, or the URLs of etcd with http:// or https://";
const standbyLevel = 8;

/** Reads the section `standby`. Returns undefined if there is none. */
export function readStandby(file: Mapping, beside: Beside): StandbySettings | undefined {
  const from = file.mapping("standby");
  from.allowOnly(keys, {
    source: "of",
    primary: "of",
    endpoints: "of",
    cacert: "ca",
    username: "user",
    password: "passwordFile",
  });
  if (keys.filter((key) => from.has(key)).length === 0) return undefined;
  const source = readSource(from);
  const tls = readTls(from, source?.scheme);
  const login = readLogin(from);
  const forward = readBoolean(from, "forward", false);
  if (source === undefined) return undefined;
  const { scheme, servers } = source;
  const kind = scheme === "kvraft" ? "kvraft" : "etcd";
  if (forward && kind === "kvraft") refuse(from, "forward", "true", "it only with a source that is etcd");
  else if (forward && !file.mapping("etcd").has("listen"))
    refuse(from, "forward", "true", "etcd.listen beside it, because only calls of etcd's API are forwarded");
  for (const address of servers.filter((each) => isOwn(each, beside)))
    refuse(
      from,
      "of",
      `${formatAddress(address)}, an address of this cluster`,
      "the servers of another cluster",
    );
  if ((beside.levelMax ?? standbyLevel) < standbyLevel)
    refuse(file, "levelMax", String(beside.levelMax), `at least ${standbyLevel}, because of standby.of`);
  const of = `${scheme}://${servers.map(formatAddress).join(kind === "kvraft" ? "," : `,${scheme}://`)}`;
  return { of, kind, servers, ...(tls && { tls }), ...login, ...(forward && { forward }) };
}

/** A server without a scheme has that of the one before it. The first needs one, which tells kvraft from etcd. */
function readSource(from: Mapping): Source | undefined {
  const located = from.get("of");
  if (located === undefined) return refuse(from, "of", "nothing", wantedSource);
  const isList = located.scalar === undefined || String(located.scalar).startsWith("[");
  const items = isList ? from.list("of", wantedSource) : [located];
  if (items === undefined) return undefined;
  const text = items.map(({ scalar, shown }) => String(scalar ?? shown)).join(",");
  if (text.includes("@"))
    return refuse(
      from,
      "of",
      "an address with a login",
      "the login in standby.user and standby.passwordFile",
    );
  const servers = new Map<string, Address>();
  let first: string | undefined;
  for (const part of text.split(",")) {
    const [, written, rest = ""] = /^(?:(kvraft|https?):\/\/)?(.*?)\/?$/is.exec(part.trim()) ?? [];
    const scheme = written?.toLowerCase() ?? first;
    const address = parseFindableAddress(rest.replace("%25", "%"));
    if (scheme === undefined || address === undefined)
      return refuse(
        from,
        "of",
        isList ? JSON.stringify(text) : located.shown,
        `${wantedSource}, each with its port`,
      );
    first ??= scheme;
    if (scheme !== first)
      return refuse(
        from,
        "of",
        `${first}:// and ${scheme}://`,
        "the servers of one cluster, with one scheme",
      );
    servers.set(placeOf(address), address);
  }
  return { scheme: first!, servers: [...servers.values()] };
}

function readTls(from: Mapping, scheme: string | undefined): SourceTls | undefined {
  const [ca, cert, key] = ["ca", "cert", "key"].map((name) => readFilePath(from, name));
  const given = ["ca", "cert", "key"].filter((name) => from.has(name));
  const isImplied = scheme === "https" || (scheme !== "http" && given.length > 0);
  const isOn = readBoolean(from, "tls", isImplied) ?? isImplied;
  if (scheme === "http") {
    for (const name of isOn ? ["tls", ...given] : given)
      refuse(from, name, "it with http://", "https:// in standby.of");
  } else if (isImplied && !isOn)
    refuse(
      from,
      "tls",
      "false",
      `true, because of ${scheme === "https" ? "https://" : `standby.${given[0]}`}`,
    );
  requireBoth(from, "cert", "key");
  return isOn ? { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) } : undefined;
}

function readLogin(from: Mapping): Pick<StandbySettings, "user" | "passwordFile"> {
  const passwordFile = readFilePath(from, "passwordFile");
  requireBoth(from, "user", "passwordFile");
  const located = from.get("user");
  if (located === undefined) return {};
  const user = located.scalar;
  if (typeof user !== "string" || user === "")
    refuse(from, "user", located.shown, "the name of a user, as text");
  else if (user.includes(":"))
    refuse(from, "user", "a name with a colon", "only the name, and the password in standby.passwordFile");
  else return { user, passwordFile };
  return {};
}

function readFilePath(from: Mapping, key: string): string | undefined {
  if (looksLikeKey(String(from.get(key)?.scalar)))
    return refuse(from, key, "what looks like the content of a file", "its path");
  return readPath(from, key, "") || undefined;
}

function requireBoth(from: Mapping, one: string, other: string): void {
  if (from.has(one) === from.has(other)) return;
  const [given, missing] = from.has(one) ? [one, other] : [other, one];
  refuse(from, missing, "nothing", `it, because of standby.${given}`);
}

/** Whether `address` belongs to this cluster, judged without DNS. Other aliases are detected when the standby connects. */
function isOwn(address: Address, { addresses, ownHost = "localhost", listens }: Beside): boolean {
  const isAt = (other: Address) => placeOf(other) === placeOf(address);
  const isThisHost = isLoopbackAddress(address) || isAt({ host: ownHost, port: address.port });
  return (
    [...addresses, ...listens].some(isAt) ||
    (isThisHost && listens.some(({ host, port }) => isAnyHost(host) && port === address.port))
  );
}

function refuse(from: Mapping, key: string, found: string, wanted: string): undefined {
  from.problems.add(from.lineOf(key), from.pathOf(key), found, wanted);
}
