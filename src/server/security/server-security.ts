import { isLoopbackAddress } from "../../address/address.ts";
import type { Logger } from "../../config/config.ts";
import {
  authenticatesPeers,
  type SecurityConfig,
  type ServerConfig,
  type TlsConfig,
} from "../../config/config.ts";
import { certifiedHostsOf, hasOpenPeerPort } from "../../config/exposure.ts";
import { type Certificate, problemOfTrust } from "../../env/crypto/tls.ts";
import { TlsFiles, type TlsSources } from "../../env/crypto/tls-files.ts";
import { readGivenFile } from "../../env/disk/read-given-file.ts";
import type { Env } from "../../env/env.ts";
import type { Scope } from "../../env/tasks/scope.ts";
import { advice, type Dialect, worded } from "../../lib/advice.ts";
import { KvraftError } from "../../lib/error.ts";
import { fullTlsRules } from "../../lib/tls-rules.ts";
import type { ConnectionInfo } from "../../protocols/native/connection-info.ts";
import type { Member } from "../../replica/members/members.ts";
import type { Profile } from "../../replica/members/profile.ts";
import type { Connection } from "../../rpc/connection.ts";
import { type DialCredentials, withCredentials } from "../../rpc/dial-credentials.ts";
import type { Hello, HelloRole } from "../../rpc/hello.ts";
import type { PortSecurity } from "../../rpc/port-guard.ts";
import { ClusterKeyFiles, type ReadFile } from "./cluster-key-files.ts";
import { DerivedTls } from "./derived-tls.ts";
import { DiallingCertificates } from "./dialling-certificates.ts";
import { type CertificateExpiry, certificateWarnings, revocationListWarnings } from "./expiry-warnings.ts";
import { problemOfName } from "./member-names.ts";
import { problemAsPeer, problemOfOwn, warningsOfHosts } from "./own-certificate.ts";

/** How often the certificate and key files are checked for changes, in ms. */
const reloadEveryMs = 1000;
/** A single failed reload may be harmless: the operator may have replaced a certificate, but not yet its key. */
const failedReloadsMin = 2;

type Link = Pick<Connection, "socket" | "key" | "isOpen" | "remote" | "terminate">;

/** Gives `ServerSecurity` access to the running server's member list and incoming connections. */
export interface Guarded {
  nodeId(): string;
  members(): readonly Member[];
  isAuthEnabled(): boolean;
  each(role: HelloRole, visit: (connection: Connection<ConnectionInfo>) => void): void;
}

/** What a secure server brings to the other site of a standby. */
export interface SiteTrust {
  /** With these, the server logs in as a client that holds the cluster key. */
  readonly keyLogin: DialCredentials;
  /** The CAs of the server's present keys, as PEM text. */
  ca(): string;
}

/**
 * Holds a server's certificates and cluster keys, and reloads them when their files change. After a reload, closes the
 * connections whose credentials are no longer accepted.
 */
export class ServerSecurity {
  /** The TLS certificates and key for all client ports. Undefined unless the server is secure, or has the setting `tls`. */
  readonly tls: TlsFiles | undefined;
  /** The same for the HTTP port. No browser trusts a derived certificate, so on loopback the port stays plain. */
  readonly httpTls: TlsFiles | undefined;
  /** Whether the server has `secure: true`. */
  readonly isSecure: boolean;
  /** Whether peers must authenticate, with a cluster key or a certificate. */
  readonly authenticatesPeers: boolean;
  /**
   * The `Env` for connecting to peers: its outgoing connections use this server's cluster key and peer certificate, if any.
   */
  readonly env: Env;
  /** Undefined unless the server is secure. */
  readonly siteTrust: SiteTrust | undefined;
  /** Returns the CAs by which clients verify this server. Undefined unless they get a certificate that it has derived. */
  readonly exportCa: (() => string) | undefined;
  readonly #host: string;
  /** The files of the setting `tls`. */
  readonly #givenTls: TlsFiles | undefined;
  /** The certificate that a secure server has issued to itself, and how to issue the next. */
  readonly #derived: { readonly files: TlsFiles; readonly issue: () => TlsSources } | undefined;
  /** With TLS for clients, a member must authenticate, or be allowed not to. */
  readonly #takesPeersWithTls: boolean;
  readonly #joinsAsClient: boolean;
  readonly #hasOpenPeerPort: boolean;
  readonly #dialect: Dialect | undefined;
  readonly #peerTls: TlsFiles | undefined;
  /** Present if dialling needs other files or rules than listening. */
  readonly #dialTls: TlsFiles | undefined;
  readonly #dialling: DiallingCertificates;
  readonly #keys: ClusterKeyFiles | undefined;
  readonly #log: Logger;
  /** The connections that this server has dialled, each with the id of the node that answered. */
  readonly #dialled = new Map<Link, string>();
  /** The connections on which this server has proven a key to the other site. */
  readonly #toOtherSite = new Set<Link>();
  /** For each setting whose files fail to reload: the error message, and how many consecutive reloads gave that error. */
  readonly #problems = new Map<string, { readonly text: string; readonly count: number }>();
  #server: Guarded | undefined;
  #warned: readonly string[] = [];

  /** Loads the configured certificates and keys. Throws a KvraftError (CONFIG) if a file cannot be used. */
  constructor(env: Env, config: ServerConfig, log: Logger, readFile: ReadFile = readGivenFile) {
    const { tls, peerTls, clusterKey, servers, me } = config;
    const { host, name } = servers[me]!;
    const problemOf = (own: Certificate, issuers: readonly Certificate[]) =>
      problemOfOwn(own, issuers, env.clock.wallMs());
    this.#host = host;
    this.#dialect = config.dialect;
    this.#log = log;
    this.#givenTls = tls && new TlsFiles(tls, problemOf);
    const peerFiles = (sources: TlsSources | undefined, check: typeof problemOf): TlsFiles | undefined =>
      sources &&
      new TlsFiles(
        sources,
        (own, issuers) =>
          check(own, issuers) ??
          (fullTlsRules(sources.rules).verify === "name"
            ? problemAsPeer(own, issuers, host, name)
            : undefined),
      );
    this.#peerTls = peerFiles(peerTls, problemOf);
    this.#dialTls = peerFiles(dialSourcesOf(peerTls), () => undefined);
    this.#dialling = new DiallingCertificates(config);
    const files = this.#dialTls ?? this.#peerTls;
    this.#keys = clusterKey && new ClusterKeyFiles(clusterKey, readFile, () => env.random32());
    const derived = config.secure ? new DerivedTls(this.#keys!) : undefined;
    const issue = () => derived!.issue(certifiedHostsOf(config));
    this.#derived = derived && { files: new TlsFiles(issue()), issue };
    this.isSecure = derived !== undefined;
    this.siteTrust = derived && {
      keyLogin: {
        ...derived.credentials,
        untrusted: 'it has another cluster key, or lacks "secure: true"',
        check: (connection) => {
          this.#toOtherSite.add(connection);
          // A reload during the handshake has not seen this connection.
          return this.#problemOfClient(connection);
        },
      },
      ca: () => derived.ca,
    };
    this.exportCa = derived && tls === undefined ? () => derived.exportCa() : undefined;
    this.tls = this.#givenTls ?? this.#derived?.files;
    this.httpTls = config.http && isLoopbackAddress(config.http.listen) ? this.#givenTls : this.tls;
    this.authenticatesPeers = authenticatesPeers(config);
    const dialsAsPeer = this.authenticatesPeers || config.insecurePeers === true;
    this.#takesPeersWithTls = tls === undefined || dialsAsPeer;
    this.#joinsAsClient = tls === undefined && !dialsAsPeer && !config.etcd?.nativeClients;
    this.#hasOpenPeerPort = hasOpenPeerPort(config);
    const credentials: DialCredentials = {
      ...(files === undefined ? derived?.credentials : { tls: () => files.context }),
      keys: this.#keys,
      check: (connection, { nodeId }) => {
        this.#dialled.set(connection, nodeId);
        return this.#problemOfPeer(connection, nodeId);
      },
    };
    const listening = { listen: env.net.listen.bind(env.net), ownNames: env.net.ownNames };
    const net = { ...withCredentials(env.net, credentials), ...listening };
    this.env = dialsAsPeer ? { ...env, net } : env;
    this.#warn(servers.length);
  }

  /** Why no connection can be that of a member. Undefined if the server takes peers. */
  get whyNoPeers(): string | undefined {
    if (!this.#takesPeersWithTls)
      return "this server uses TLS for clients, and takes no members until it has peerTls or clusterKey";
    if (!this.letsAnybodyJoin) return undefined;
    // A cluster that has several members already must still be able to repair itself. A server that joins one passes
    // through the time in which another server was the only member.
    const [first, second] = this.#server!.members();
    return second === undefined && first?.nodeId === this.#server!.nodeId()
      ? "this server requires a login, and takes no members until it has clusterKey or peerTls"
      : undefined;
  }

  /** Whether authentication is enabled, although other machines could bypass it by connecting as members. */
  get letsAnybodyJoin(): boolean {
    return this.#hasOpenPeerPort && this.#server?.isAuthEnabled() === true;
  }

  /** Whether a server may ask to join on a client's connection. */
  get letsClientsJoin(): boolean {
    return this.#joinsAsClient && this.whyNoPeers === undefined;
  }

  /** Starts polling the certificate and key files for changes. */
  start(scope: Scope, server: Guarded): void {
    this.#server = server;
    if (this.tls === undefined && !("credentials" in this.env.net) && this.#dialling.isEmpty) return;
    scope.every(reloadEveryMs, () => {
      for (const link of this.#dialled.keys()) if (!link.isOpen) this.#dialled.delete(link);
      for (const link of this.#toOtherSite) if (!link.isOpen) this.#toOtherSite.delete(link);
      this.#reload(false);
      this.#logNewWarnings();
    });
  }

  /** Returns the TLS settings and cluster keys for a port that accepts `roles`: clients, peers or both. */
  ofPort(roles: readonly HelloRole[]): PortSecurity {
    const role = roles.includes("client") ? "client" : "peer";
    const files = role === "client" ? this.#givenTls : this.#peerTls;
    return { tls: files && { files, role }, derived: this.#derived?.files, keys: this.#keys };
  }

  /**
   * Checks that the connection's credentials match the role and the node id in its handshake. Returns an error message, or
   * undefined if they match. `PortGuard` must already have checked the connection's TLS and cluster key.
   */
  problemOf(connection: Link, { role, nodeId }: Hello): string | undefined {
    if (role === "client") return this.#problemOfClient(connection);
    return this.whyNoPeers ?? this.#problemOfPeer(connection, nodeId);
  }

  /**
   * Checks that the credentials of `connection` allow its other end to act as the node `nodeId`, with the name and address
   * in `profile`. Returns an error text, or undefined if they do. If `nodeId` is already a member under another name, the
   * certificate must be valid for both the old and the new name.
   */
  problemOfClaim(connection: Link, nodeId: string, profile: Profile): string | undefined {
    const certificate =
      this.#peerTls && fullTlsRules(this.#peerTls.context.rules).verify === "name"
        ? connection.socket.certificate
        : undefined;
    return this.#problemOfPeer(connection, nodeId) ?? (certificate && problemOfName(certificate, profile));
  }

  /** Reloads certificates and keys from the given paths. If a file is unusable, logs an error and keeps the old content. */
  reload({ tls, peerTls, clusterKey }: SecurityConfig): void {
    if (this.#givenTls !== undefined && tls !== undefined) this.#givenTls.sources = tls;
    if (this.#peerTls !== undefined && peerTls !== undefined) this.#peerTls.sources = peerTls;
    if (this.#dialTls !== undefined) this.#dialTls.sources = dialSourcesOf(peerTls) ?? this.#dialTls.sources;
    if (this.#keys !== undefined && clusterKey !== undefined) this.#keys.paths = clusterKey;
    this.#reload(true);
  }

  /** Rechecks the credentials of all peer connections, and closes those that fail. Call when the members have changed. */
  recheckPeers(): void {
    if (!this.authenticatesPeers) return;
    for (const [link, nodeId] of this.#dialled) this.#drop(link, this.#problemOfPeer(link, nodeId));
    this.#server?.each("peer", (link) => this.#drop(link, this.problemOf(link, link.hello!)));
  }

  /** Returns the expiry times of the certificates in use. For a file with several, returns the earliest time. */
  expiries(): CertificateExpiry[] {
    const [clients, peers] = [this.#givenTls?.context, this.#peerTls?.context];
    const [dialled, standby] = [this.#dialTls?.context, this.#dialling.contextOf("standby")];
    const chainOf = (context?: TlsFiles["context"]) => [context?.own, ...(context?.ownIssuers ?? [])];
    const of = (use: CertificateExpiry["use"], certificates: readonly (Certificate | undefined)[] = []) => {
      const times = certificates.flatMap((certificate) => certificate?.notAfterMs ?? []);
      return times.length === 0 ? [] : [{ use, notAfterMs: Math.min(...times) }];
    };
    return [
      ...of("tls", chainOf(clients)),
      ...of("clientCa", clients?.authorities),
      ...of("peerTls", [...chainOf(peers), ...chainOf(dialled)]),
      ...of("peerCa", peers?.authorities),
      ...of("standby.cert", chainOf(standby)),
      ...of("standby.ca", standby?.authorities),
      ...of("backup.ca", this.#dialling.contextOf("backup")?.authorities),
    ];
  }

  /** For each setting with revocation lists, when the first of them expires, in seconds since 1970. */
  revocationListEnds(): Record<string, number> {
    const ends = this.#contexts.map(([use, { revocationLists }]) => {
      const times = revocationLists.flatMap(({ nextUpdateMs }) => nextUpdateMs ?? []);
      return [use, Math.min(...times) / 1000] as const;
    });
    return Object.fromEntries(ends.filter(([, end]) => Number.isFinite(end)));
  }

  /** What has expired, or will soon. */
  get warnings(): string[] {
    const wallMs = this.env.clock.wallMs();
    return [
      ...certificateWarnings(this.expiries(), wallMs),
      ...this.#contexts.flatMap(([use, context]) => revocationListWarnings(use, context, wallMs)),
    ];
  }

  /** Why others could act as the administrator of this secure server. */
  get keyWeaknesses(): readonly string[] {
    return this.isSecure ? this.#keys!.weaknesses : [];
  }

  /** Why files that the server has read cannot be read again, so that its next start would fail. */
  get fileProblems(): string[] {
    return [...this.#problems.values()]
      .filter(({ count }) => count >= failedReloadsMin)
      .map(({ text }) => text);
  }

  /** Throws a KvraftError (USAGE) for a weak key. Only a new cluster can take another without a rotation. */
  checkNewCluster(): void {
    const [weakness] = this.keyWeaknesses;
    if (weakness === undefined) return;
    throw new KvraftError(
      "USAGE",
      `Cannot form a secure cluster: ${weakness}; give all servers a key from "kvraft cert key", and start them again`,
    );
  }

  get #contexts(): (readonly [use: string, TlsFiles["context"]])[] {
    return Object.entries({ tls: this.tls, peerTls: this.#peerTls }).flatMap(([use, files]) =>
      files === undefined ? [] : [[use, files.context] as const],
    );
  }

  #problemOfPeer(link: Link, nodeId: string): string | undefined {
    if (this.#keys?.all.every((key) => key !== link.key)) return "its cluster key is not listed any more";
    if (this.#peerTls === undefined) return undefined;
    const { certificate } = link.socket;
    const distrust = problemOfTrust((this.#dialled.has(link) && this.#dialTls) || this.#peerTls, certificate);
    if (fullTlsRules(this.#peerTls.context.rules).verify !== "name") return distrust;
    if (certificate?.isForMembers !== true) return "the certificate is not that of a server";
    const member = this.#server?.members().find((each) => each.nodeId === nodeId);
    return distrust ?? (member && problemOfName(certificate, member));
  }

  #problemOfClient({ socket, key }: Link): string | undefined {
    if (key !== undefined)
      return this.#keys?.all.some((each) => each === key)
        ? undefined
        : "its cluster key is not listed any more";
    // A port that needs TLS has refused a plain connection already.
    return socket.isInProcess || !socket.isEncrypted
      ? undefined
      : problemOfTrust(this.tls, socket.certificate);
  }

  #reload(isAsked: boolean): void {
    this.#dialling.reload();
    if (this.#hasChanged("tls", this.#givenTls, isAsked)) {
      this.#warnOfOtherHost();
      this.#recheckClients();
    }
    if (this.#hasChanged("peerTls", this.#peerTls, isAsked)) this.recheckPeers();
    if (this.#hasChanged("peerTls.clientCert", this.#dialTls, isAsked)) this.recheckPeers();
    if (!this.#hasChanged("clusterKey", this.#keys, isAsked)) return;
    if (this.#derived !== undefined) {
      this.#derived.files.sources = this.#derived.issue();
      this.#derived.files.reload();
    }
    this.recheckPeers();
    this.#recheckClients();
    for (const link of this.#toOtherSite) this.#drop(link, this.#problemOfClient(link));
  }

  #recheckClients(): void {
    this.#server?.each("client", (link) => this.#drop(link, this.#problemOfClient(link)));
  }

  #hasChanged(setting: string, files: { reload(): boolean } | undefined, isAsked: boolean): boolean {
    try {
      const hasChanged = files?.reload() === true;
      this.#problems.delete(setting);
      if (hasChanged) this.#log("info", `reloaded the files of ${setting}`);
      return hasChanged;
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      const before = this.#problems.get(setting);
      const count = before?.text === error.message ? before.count + 1 : 1;
      this.#problems.set(setting, { text: error.message, count });
      if (isAsked || count === failedReloadsMin)
        this.#log("error", `${error.message}; ${setting} stays as it was`);
      return false;
    }
  }

  #drop(link: Link, text: string | undefined): void {
    if (text === undefined || !link.isOpen) return;
    this.#log("warn", `Closed the connection with ${link.remote}: ${text}`);
    link.terminate({ cause: "refused", text });
  }

  #warnOfOtherHost(): void {
    const own = this.tls?.context.own;
    if (own === undefined) return;
    for (const line of warningsOfHosts(own, this.#host))
      this.#log("warn", `${line} (${this.tls!.titleOf("cert")})`);
  }

  #warn(serverCount: number): void {
    this.#warnOfOtherHost();
    if (this.tls !== undefined && !this.isSecure && this.#peerTls === undefined && serverCount > 1)
      this.#log(
        "warn",
        "Clients use TLS, but the members send all data to each other unencrypted; " +
          worded(advice.encryptPeers, this.#dialect),
      );
    this.#logNewWarnings();
  }

  #logNewWarnings(): void {
    const warnings = [...this.warnings, ...this.keyWeaknesses];
    for (const line of warnings) if (!this.#warned.includes(line)) this.#log("warn", line);
    this.#warned = warnings;
  }
}

function dialSourcesOf(peerTls: TlsConfig | undefined): TlsSources | undefined {
  // Without a CA, skip the verification of self-signed peer certificates: nothing can vouch for those of the other members.
  const insecureSkipVerify = peerTls?.selfSignedMs !== undefined && peerTls.ca === undefined;
  return insecureSkipVerify || peerTls?.dialling
    ? { ...peerTls, ...peerTls.dialling, insecureSkipVerify }
    : undefined;
}
