/** What a server offers to other machines, judged from its configuration alone. */
import { type Address, formatAddress, isLoopbackAddress, isLoopbackHost } from "../address/address.ts";
import { formatListenUrl, type ListenUrl, tcpUrlsOf } from "../address/listen-url.ts";
import { isPeerless } from "../address/member-url.ts";
import { KvraftError } from "../lib/error.ts";
import { authenticatesPeers, peerAddressOf, type ServerConfig } from "./config.ts";

/** Whether any other machine can connect as a member, without `insecurePeers` or etcd's flags asking for that. */
export function hasOpenPeerPort(config: ServerConfig): boolean {
  const { secure, insecurePeers, etcd } = config;
  if (secure !== false || insecurePeers || etcd?.nativeClients) return false;
  return takesAnyPeer(config) && !peerPortsOf(config).every(isLoopbackAddress);
}

/**
 * Throws a KvraftError (CONFIG) if a machine without credentials would get data, unless the operator has allowed that.
 * `hasData` says whether the server has run before, and so has clients that a secure server would refuse. `ipsOf` gives
 * the IP addresses on which a name such as db.localhost would listen.
 */
export function refuseOpenPorts(
  config: ServerConfig,
  hasData: () => boolean,
  ipsOf: (address: Address) => readonly string[],
): void {
  const { secure, tls, listen, servers, me, http, etcd } = config;
  if (secure === false) return;
  const beyondLoopback = <Listener extends Address>(listeners: readonly Listener[]): Listener[] =>
    listeners.filter((each) =>
      isNamedLoopback(each) ? !ipsOf(each).every(isLoopbackHost) : !isLoopbackAddress(each),
    );
  const ofEtcd = beyondLoopback(tcpUrlsOf([...(etcd?.listen ?? []), ...(etcd?.httpListen ?? [])]));
  const plain = ofEtcd.filter(({ isTls }) => isTls === false);
  if (secure) {
    if (plain.length === 0) return;
    throw new KvraftError(
      "CONFIG",
      `Cannot start a secure server: other machines would reach ${namesOf(plain)} without TLS; ` +
        "write https://, or listen on 127.0.0.1",
    );
  }
  const native = etcd?.nativeClients ? [] : [listen ?? servers[me]!];
  const forClients =
    tls?.clientAuth === "required"
      ? plain
      : [...beyondLoopback([...native, ...(http ? [http.listen] : [])]), ...ofEtcd];
  const open = [...forClients, ...(takesAnyPeer(config) ? beyondLoopback(peerPortsOf(config)) : [])];
  if (open.length === 0) return;
  throw new KvraftError(
    "CONFIG",
    [
      `Cannot start the server: other machines can reach ${namesOf(open)}, and the setting secure is missing`,
      ...(hasData() ? [...toStayOpen, ...toSecure(config), securingNote] : [...toSecure(config), ...toOpen]),
    ].join("\n"),
  );
}

function toSecure({ clusterKey }: ServerConfig): string[] {
  if (clusterKey !== undefined)
    return ["To encrypt all traffic and require a login, add to each configuration:", "  secure: true"];
  return [
    'To encrypt all traffic and require a login, run "kvraft cert key --dir ." once, copy cluster.key to all ' +
      "servers, so that only the server's user can read it, and add to each configuration, with the key's full path:",
    "  secure: true",
    "  clusterKey: /path/to/cluster.key",
  ];
}

const toOpen = [
  "To let every machine that reaches the server read and write, set KVRAFT_SECURE=false, or add:",
  "  secure: false",
];
const toStayOpen = [
  "To continue as before, with the TLS and the passwords that this server has, set this variable:",
  "  KVRAFT_SECURE=false",
  'An embedded server reads no variables, and needs "secure: false" in its file.',
];
const securingNote =
  "A secure server refuses the present members and clients. " +
  '"Secure a running cluster" in docs/security.md has the order of the steps.';

/** Returns the hosts for the certificate of a secure server: all names under which its configuration says it is reached. */
export function certifiedHostsOf(config: ServerConfig): string[] {
  const { servers, me, listen, http, etcd, membership, certificateHosts = [] } = config;
  const listeners = [listen, http?.listen, ...tcpUrlsOf(etcd?.listen), ...tcpUrlsOf(etcd?.httpListen)];
  const urls = [etcd?.advertise ?? [], membership?.clientUrls ?? []]
    .flat()
    .filter((url) => /^https?:/.test(url));
  const advertised = urls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ""));
  const hosts = [
    servers[me]!.host,
    ...listeners
      .flatMap((address) => address?.host ?? [])
      .filter((host) => host !== "0.0.0.0" && host !== "::"),
    ...advertised,
    ...certificateHosts,
    "localhost",
    "127.0.0.1",
    "::1",
  ];
  return [...new Set(hosts)];
}

/** A server with TLS for its clients takes no peers until they authenticate, or are allowed not to. */
function takesAnyPeer(config: ServerConfig): boolean {
  return !authenticatesPeers(config) && (config.tls === undefined || config.insecurePeers === true);
}

function peerPortsOf({
  servers,
  me,
  listen,
  peerListen,
  morePeerListen = [],
  etcd,
  membership,
}: ServerConfig): Address[] {
  const own = servers[me]!;
  if (isPeerless(membership)) return [];
  const isShared = own.peerPort === undefined && !etcd?.nativeClients;
  return isShared ? [listen ?? own] : [peerListen ?? peerAddressOf(own), ...morePeerListen];
}

/**
 * Whether Debian or Fedora gives the name to loopback, or RFC 6761 reserves it for that. A hosts file or the DNS of a
 * container may still lead it elsewhere.
 */
export function isNamedLoopback({ host }: Address): boolean {
  return /^(ip6-(localhost|loopback)|localhost\.localdomain|.*\.localhost)$/.test(host);
}

function namesOf(urls: readonly (ListenUrl & Address)[]): string {
  return [
    ...new Set(urls.map((url) => (url.isTls === undefined ? formatAddress(url) : formatListenUrl(url)))),
  ].join(", ");
}
