/** Translates the flags for TLS and for tokens. */

import { formatListenUrls, type ListenUrl } from "../../address/listen-url.ts";
import { formatDuration } from "../../config/units.ts";
import { cipherSuites } from "../../lib/tls-rules.ts";
import type { EtcdListeners } from "./cluster-flags.ts";
import { type GivenFlags, goDurationMs } from "./given-flags.ts";

type Warn = (line: string) => void;

const yearMs = 365 * 24 * 3_600_000;
const versions = { "TLS1.2": "1.2", "TLS1.3": "1.3" };

export function tlsSettings(
  flags: GivenFlags,
  { clients, http, peers, metrics }: EtcdListeners,
  dataDir: string,
  warn: Warn,
): object {
  const sectionOf = (side: "client" | "peer", isUsed: boolean): object | undefined => {
    const prefix = side === "peer" ? "peer-" : "";
    const isAsked = (name: "client-cert-auth" | "auto-tls"): boolean =>
      flags.boolean(`${prefix}${name}`) === true;
    const ca = flags.text(`${prefix}trusted-ca-file`);
    const limits = {
      crl: flags.text(`${side}-crl-file`),
      allowedNames: flags.list(`${side}-cert-allowed-cn`),
      allowedHosts: flags.list(`${side}-cert-allowed-hostname`),
    };
    const needsCa = isAsked("client-cert-auth") || Object.values(limits).some(Boolean);
    const urls: readonly ListenUrl[] = side === "peer" ? peers : [...clients, ...http];
    const plain = urls.filter(({ isTls }) => !isTls);
    const hasIdleCertificate = !isUsed && (flags.text(`${prefix}cert-file`) || isAsked("auto-tls"));
    if (plain.length === urls.length && (ca || needsCa || hasIdleCertificate))
      warn(
        `The TLS flags for ${side}s have no effect on --listen-${side}-urls, because none begins with https://`,
      );
    else if (ca && plain.length > 0)
      warn(`Clients need no certificate on ${formatListenUrls(plain)}; use https:// to demand one`);
    if (!isUsed) return undefined;
    if (ca === undefined && needsCa)
      throw flags.wrong(
        `${prefix}trusted-ca-file`,
        `the CA by which the certificates of ${side}s are checked`,
      );
    return {
      ...ownCertificate(flags, prefix, `${dataDir}/fixtures/${side}`),
      ...(side === "peer"
        ? peerRules(flags, ca)
        : { clientCa: ca, certificateLogin: isAsked("client-cert-auth") }),
      ...limits,
      crlCheck: limits.crl && "entries",
      minVersion: flags.word("tls-min-version", versions),
      maxVersion: flags.word("tls-max-version", versions),
      ciphers: ciphersOf(flags, warn),
    };
  };
  const tls = sectionOf(
    "client",
    [...clients, ...http, ...metrics].some(({ isTls }) => isTls),
  );
  const peerTls = sectionOf("peer", peers[0]?.isTls === true);
  const isInsecure =
    peerTls === undefined ? tls !== undefined : flags.text("peer-trusted-ca-file") === undefined;
  if (isInsecure && peers.length > 0)
    warn(
      "Members are not authenticated: whoever reaches a peer URL can read and change all data; " +
        "use https:// with --peer-cert-file, --peer-key-file and --peer-trusted-ca-file",
    );
  return { tls, peerTls, insecurePeers: isInsecure || undefined };
}

function ownCertificate(flags: GivenFlags, prefix: "" | "peer-", directory: string): object {
  const [cert, key] = [flags.text(`${prefix}cert-file`), flags.text(`${prefix}key-file`)];
  if (cert !== undefined && key !== undefined) return { cert, key };
  if ((cert ?? key) !== undefined || !flags.boolean(`${prefix}auto-tls`))
    throw flags.wrong(
      `${prefix}${cert === undefined ? "cert" : "key"}-file`,
      `a PEM file, or --${prefix}auto-tls, for https://`,
    );
  const selfSigned = formatDuration((flags.whole("self-signed-cert-validity") || 1) * yearMs);
  return { cert: `${directory}/cert.pem`, key: `${directory}/key.pem`, selfSigned };
}

function peerRules(flags: GivenFlags, ca: string | undefined): object {
  return {
    ca,
    verify: ca === undefined ? "none" : flags.boolean("peer-skip-client-san-verification") ? "ca" : "address",
    clientCert: flags.text("peer-client-cert-file"),
    clientKey: flags.text("peer-client-key-file"),
  };
}

function ciphersOf(flags: GivenFlags, warn: Warn): string[] | undefined {
  // Expand Go's short names of the two ChaCha20 suites. As in etcd, the suites of TLS 1.3 are not configurable.
  const given = flags.list("cipher-suites")?.map((name) => name.replace(/POLY1305$/, "$&_SHA256"));
  if (given === undefined) return undefined;
  const kept = [...new Set(given.filter((name) => cipherSuites.has(name)))];
  if (kept.length === 0)
    throw flags.wrong(
      "cipher-suites",
      `one of ${[...cipherSuites.keys()].join(", ")}; or --tls-min-version=TLS1.3 instead`,
    );
  const dropped = given.filter((name) => !cipherSuites.has(name) && !/^TLS_(AES|CHACHA20)_/.test(name));
  if (dropped.length > 0)
    warn(`${flags.nameOf("cipher-suites")}: kvraft does not offer ${dropped.join(", ")}`);
  return kept;
}

/** Returns how long a token lasts, and whether its use prolongs it. */
export function tokenRules(
  flags: GivenFlags,
  warn: Warn,
): { readonly ttlMs: number | undefined; readonly isFixed: boolean } {
  const [type = "simple", ...pairs] = flags.list("auth-token") ?? [];
  if (type === "simple")
    return { ttlMs: (flags.whole("auth-token-ttl") ?? 0) * 1000 || undefined, isFixed: false };
  const options = new Map(pairs.map((pair) => pair.split("=", 2) as [string, string]));
  const ttlMs = goDurationMs(options.get("ttl") ?? "5m");
  if (type !== "jwt" || ttlMs === undefined)
    throw flags.wrong("auth-token", "simple, or jwt with options such as ttl=5m");
  if (!options.has("priv-key"))
    throw flags.wrong(
      "auth-token",
      "simple, and logins by password or certificate: kvraft takes no token that others sign",
    );
  warn(
    `${flags.nameOf("auth-token")}: only ttl counts; the cluster signs its tokens with its own key, and takes no others`,
  );
  return { ttlMs, isFixed: true };
}
