/** Translates the flags that say who the members are, and where they listen. */

import { type Address, formatAddress, isAnyHost, isIp, placeOf } from "../../address/address.ts";
import { formatListenUrl, type ListenUrl, parseListenUrl } from "../../address/listen-url.ts";
import { isSocketUrl, peerlessAddress } from "../../address/member-url.ts";
import { isMemberName } from "../../address/server-name.ts";
import { hasDualStack } from "../../env/net/bun-acceptor.ts";
import type { EtcdFlagName, GivenFlags } from "./given-flags.ts";

type PeerUrl = ListenUrl & Address;
type NamedPeer = PeerUrl & { readonly name: string };
type PeerSettings = Record<string, unknown> & { readonly membership: object };

const states = { new: "new", existing: "existing" };

export interface EtcdListeners {
  readonly clients: readonly ListenUrl[];
  readonly http: readonly ListenUrl[];
  /** Empty if the peer URLs are Unix sockets. */
  readonly peers: readonly PeerUrl[];
  readonly metrics: readonly ListenUrl[];
}

export function memberNameOf(flags: GivenFlags): string {
  const name = flags.text("name") ?? "default";
  if (!isMemberName(name)) throw flags.wrong("name", "at most 253 bytes, without control characters");
  return name;
}

export function listenersOf(flags: GivenFlags): EtcdListeners {
  return {
    clients: flags.urls("listen-client-urls") ?? [{ host: "localhost", port: 2379, isTls: false }],
    http: flags.urls("listen-client-http-urls") ?? [],
    peers:
      peerSocketOf(flags) !== undefined
        ? []
        : (peerUrlsOf(flags, "listen-peer-urls") ?? [{ host: "localhost", port: 2380, isTls: false }]),
    metrics: flags.urls("listen-metrics-urls") ?? [],
  };
}

/** Go listens only on 127.0.0.1 for `localhost`, and on both families for 0.0.0.0 and `::`. */
export function boundHost(host: string): string {
  if (isAnyHost(host)) return hasDualStack() ? "::" : "0.0.0.0";
  return host === "localhost" ? "127.0.0.1" : host;
}

/** Returns each URL once. */
export function listenTexts(urls: readonly ListenUrl[]): string[] {
  const bound = urls.map((url) => ("host" in url ? { ...url, host: boundHost(url.host) } : url));
  return [...new Set(bound.map(formatListenUrl))];
}

export function clusterSettings(flags: GivenFlags, listeners: EtcdListeners, hasData: boolean): object {
  const socket = peerSocketOf(flags);
  const { membership, ...servers } =
    socket === undefined ? peersOf(flags, listeners, hasData) : aloneAt(socket, flags, hasData);
  return {
    ...servers,
    membership: {
      ...membership,
      clientUrls: (flags.urls("advertise-client-urls") ?? listeners.clients.map(findable)).map(
        formatListenUrl,
      ),
      reservedOnly: true,
      healthyFor: flags.boolean("strict-reconfig-check") === false ? "0s" : "5s",
      learnersMax: flags.whole("max-learners") ?? 1,
    },
  };
}

/** Returns the member's peer URL if that is a Unix socket. */
function peerSocketOf(flags: GivenFlags): string | undefined {
  const names = ["initial-advertise-peer-urls", "listen-peer-urls"] as const;
  const urlsOf = (name: EtcdFlagName): string[] => flags.urls(name)?.map(formatListenUrl) ?? [];
  const socket = names.flatMap(urlsOf).find(isSocketUrl);
  const mixed = socket && names.find((name) => !urlsOf(name).every(isSocketUrl));
  if (mixed) throw flags.wrong(mixed, `only Unix sockets, because the peer URL ${socket} is one`);
  return socket;
}

function aloneAt(socket: string, flags: GivenFlags, hasData: boolean): PeerSettings {
  const name = memberNameOf(flags);
  const why = "because only a cluster of one member can have a Unix socket as its peer URL";
  if (!hasData && flags.list("initial-cluster")?.some((pair) => !pair.startsWith(`${name}=unix`)))
    throw flags.wrong("initial-cluster", `${name}=${socket}, ${why}`);
  if (flags.word("initial-cluster-state", states) === "existing" && !hasData)
    throw flags.wrong("initial-cluster-state", `new, ${why}`);
  const { host, port } = peerlessAddress;
  return { me: 0, servers: [{ name, ip: host, port }], membership: { peerUrls: [socket] } };
}

/** A directory that `hasData` knows its members, so the flags that begin with `initial` may be absent or out of date. */
function peersOf(flags: GivenFlags, listeners: EtcdListeners, hasData: boolean): PeerSettings {
  const name = memberNameOf(flags);
  const listed = initialCluster(flags);
  const listedOwn = listed?.filter((peer) => peer.name === name) ?? [];
  const advertised = (
    peerUrlsOf(flags, "initial-advertise-peer-urls") ??
    (listedOwn.length > 0 ? listedOwn : listeners.peers.slice(0, 1))
  ).map(findable);
  // etcd compares resolved addresses, so one flag may have a name where the other has its address.
  const isListed =
    listed === undefined || listedOwn.some(({ port }) => advertised.some((url) => url.port === port));
  if (!isListed && !hasData)
    throw flags.wrong(
      "initial-cluster",
      `a list that has this member, ${name}=${formatListenUrl(advertised[0]!)}`,
    );
  const hasMoved = hasData && !listedOwn.some((peer) => advertised.some((url) => mayBeSame(peer, url)));
  const ownUrls = listed === undefined || hasMoved ? advertised : listedOwn;
  const own = { ...ownUrls[0]!, name };
  const { isTls } = listeners.peers[0]!;
  if (!hasData && [own, ...(listed ?? [])].some((peer) => peer.isTls !== isTls))
    throw flags.wrong(
      "listen-peer-urls",
      "the scheme of the peer URLs of all members: all http, or all https",
    );
  const others = [...Map.groupBy(listed ?? [], (peer) => peer.name).values()]
    .map((urls) => urls[0]!)
    .filter((peer) => peer.name !== name && (!hasMoved || placeOf(peer) !== placeOf(own)));
  // Sort the servers: kvraft needs the same order on all members, while etcd allows any order in --initial-cluster.
  const servers = [own, ...others].sort((a, b) => (formatAddress(a) < formatAddress(b) ? -1 : 1));
  const state = flags.word("initial-cluster-state", states) ?? "new";
  if (state === "existing" && others.length === 0 && !hasData)
    throw flags.wrong(
      "initial-cluster",
      'the list that "etcdctl member add" has printed, because the state is existing',
    );
  // Assume etcd's default cluster token only for a new cluster. A joining member's flags do not tell the token.
  const token =
    flags.text("initial-cluster-token") ?? (listed && state === "new" ? "etcd-cluster" : undefined);
  return {
    me: servers.indexOf(own),
    servers: servers.map(({ name, host, port }) => ({ name, ip: host, port })),
    peerListen: listenTexts(listeners.peers.map(({ host, port }) => ({ host, port }))),
    membership: {
      peerUrls: ownUrls.map(formatListenUrl),
      state: isListed ? state : "existing",
      formation: "majority",
      ...(token && { token }),
    },
  };
}

/** Without DNS, a name may stand for any address, and for a longer name that begins with it. */
function mayBeSame(a: Address, b: Address): boolean {
  const [short, long] = [`${a.host}.`, `${b.host}.`].sort();
  return a.port === b.port && (isIp(a.host) !== isIp(b.host) || long!.startsWith(short!));
}

/**
 * Replaces 0.0.0.0 in an advertised URL by localhost, which is where a connection to it goes. Containers with a single
 * member often advertise 0.0.0.0.
 */
function findable<Url extends ListenUrl>(url: Url): Url {
  return "host" in url && isAnyHost(url.host) ? { ...url, host: "localhost" } : url;
}

function peerUrlsOf(flags: GivenFlags, name: EtcdFlagName): PeerUrl[] | undefined {
  return flags.urls(name)?.map((url, _, [first]) => {
    if ("host" in url && url.isTls === first!.isTls) return url;
    throw flags.wrong(name, "only http:// URLs, or only https:// URLs");
  });
}

function initialCluster(flags: GivenFlags): NamedPeer[] | undefined {
  // This is etcd's default, which stands for "this member alone" under any name.
  if (flags.text("initial-cluster") === "default=http://localhost:2380") return undefined;
  return flags.list("initial-cluster")?.map((pair) => {
    const [, name, text = ""] = /^([^=]*)=(.*)$/.exec(pair) ?? [];
    const url = parseListenUrl(text.trim());
    if (url === undefined || !("host" in url))
      throw flags.wrong(
        "initial-cluster",
        "pairs such as db1=https://10.0.0.7:2380, with commas between them",
      );
    // "etcdctl member add" prints no name for another member that has not started yet.
    return { ...findable(url), name: name!.trim() || formatAddress(url) };
  });
}
