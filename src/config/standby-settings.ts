import {
  type Address,
  formatAddress,
  isAnyHost,
  isLoopbackAddress,
  parseFindableAddress,
  placeOf,
} from "../address/address.ts";
import type { StandbySettings } from "./config.ts";
import { readBoolean } from "./scalars.ts";
import { checkSection, readSection } from "./setting.ts";
import { serverSettings } from "./settings.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** The server's other settings, against which the section `standby` is checked. Invalid ones are left out. */
interface Beside {
  /** The addresses of all servers, for clients and for members. */
  readonly addresses: readonly Address[];
  readonly ownHost: string | undefined;
  readonly listens: readonly Address[];
}

interface Source {
  readonly scheme: string;
  readonly servers: readonly Address[];
}

/** Any of these says how to reach the source, so a secure server does not try its cluster key. */
const loginSettings = ["urlFile", "user", "cert", "ca", "tls"];

const wantedSource = "kvraft://HOST:PORT,HOST:PORT, or the URLs of etcd with http:// or https://";

/** Reads the section `standby`. Returns undefined if there is none. */
export function readStandby(file: Mapping, beside: Beside): StandbySettings | undefined {
  const from = file.mapping("standby");
  const { keys } = serverSettings.standby;
  if (!checkSection(from, keys)) return undefined;
  // The server reads the servers from the file when it starts.
  const source =
    from.has("urlFile") && !from.has("of") ? { scheme: "kvraft", servers: [] } : readSource(from);
  const { ca, cert, key, ...values } = readSection(from, keys);
  const tls = usesTls(from, source?.scheme) && {
    ...(ca && { ca }),
    ...(cert && { cert }),
    ...(key && { key }),
  };
  requireBoth(from, "user", "passwordFile");
  if (source === undefined) return undefined;
  const { scheme, servers } = source;
  const kind = scheme === "kvraft" ? "kvraft" : "etcd";
  for (const other of from.has("urlFile") ? ["user", "tls"].filter((name) => from.has(name)) : [])
    from.refuse(other, "it", "it only without standby.urlFile, whose URL says that");
  if (from.has("urlFile") && kind === "etcd")
    from.refuse("urlFile", "it", "it only with a source that is kvraft");
  if (values.forward && kind === "kvraft")
    from.refuse("forward", "true", "it only with a source that is etcd");
  else if (values.forward && readBoolean(file, "secure", false))
    from.refuse("forward", "true", "it only without secure: true, because forwarded calls have no login");
  else if (values.forward && !file.mapping("etcd").has("listen"))
    from.refuse("forward", "true", "etcd.listen beside it, because only calls of etcd's API are forwarded");
  for (const address of servers.filter((each) => isOwn(each, beside)))
    from.refuse(
      "of",
      `${formatAddress(address)}, an address of this cluster`,
      "the servers of another cluster",
    );
  const of = `${scheme}://${servers.map(formatAddress).join(kind === "kvraft" ? "," : `,${scheme}://`)}`;
  const usesClusterKey =
    kind === "kvraft" && !loginSettings.some((name) => from.has(name)) && readBoolean(file, "secure", false);
  return { of, kind, servers, ...(tls && { tls }), ...(usesClusterKey && { usesClusterKey }), ...values };
}

/** A server without a scheme has that of the one before it. The first needs one, which tells kvraft from etcd. */
function readSource(from: Mapping): Source | undefined {
  const located = from.get("of");
  if (located === undefined) return from.refuse("of", "nothing", wantedSource);
  const isList = located.scalar === undefined || String(located.scalar).startsWith("[");
  const items = isList ? from.list("of", wantedSource) : [located];
  if (items === undefined) return undefined;
  const text = items.map(({ scalar, shown }) => String(scalar ?? shown)).join(",");
  if (text.includes("@"))
    return from.refuse(
      "of",
      "an address with a login",
      "the login in standby.urlFile, or in standby.user and standby.passwordFile",
    );
  const servers = new Map<string, Address>();
  let first: string | undefined;
  for (const part of text.split(",")) {
    const [, written, rest = ""] = /^(?:(kvraft|https?):\/\/)?(.*?)\/?$/is.exec(part.trim()) ?? [];
    const scheme = written?.toLowerCase() ?? first;
    const address = parseFindableAddress(rest.replace("%25", "%"));
    if (scheme === undefined || address === undefined)
      return from.refuse(
        "of",
        isList ? JSON.stringify(text) : located.shown,
        `${wantedSource}, each with its port`,
      );
    first ??= scheme;
    if (scheme !== first)
      return from.refuse("of", `${first}:// and ${scheme}://`, "the servers of one cluster, with one scheme");
    servers.set(placeOf(address), address);
  }
  return { scheme: first!, servers: [...servers.values()] };
}

function usesTls(from: Mapping, scheme: string | undefined): boolean {
  const given = ["ca", "cert", "key"].filter((name) => from.has(name));
  const isImplied = scheme === "https" || (scheme !== "http" && given.length > 0);
  const isOn = readBoolean(from, "tls", isImplied) ?? isImplied;
  if (scheme === "http") {
    for (const name of isOn ? ["tls", ...given] : given)
      from.refuse(name, "it with http://", "https:// in standby.of");
  } else if (isImplied && !isOn)
    from.refuse(
      "tls",
      "false",
      `true, because of ${scheme === "https" ? "https://" : `standby.${given[0]}`}`,
    );
  requireBoth(from, "cert", "key");
  return isOn;
}

function requireBoth(from: Mapping, one: string, other: string): void {
  if (from.has(one) === from.has(other)) return;
  const [given, missing] = from.has(one) ? [one, other] : [other, one];
  from.refuse(missing, "nothing", `it, because of standby.${given}`);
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
