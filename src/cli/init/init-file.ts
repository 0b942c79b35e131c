import { stringify } from "yaml";
import { type Address, formatAddress, isIp, isLocalhost, isLoopbackAddress } from "../../address/address.ts";
import type { Me } from "./init-questions.ts";

export interface Answers {
  readonly servers: readonly Address[];
  readonly me: Me;
  /** Whether one of the servers' names has addresses only of IPv6. */
  readonly needsIpv6?: boolean;
  /** Whether all names lead only to ::1, as `ip6-localhost` does. They then mean this machine, as `localhost` does. */
  readonly isIpv6Loopback?: boolean;
  readonly dataDir: string;
  readonly http: Address | "off";
  readonly etcd?: Address | undefined;
  /** A directory, or an address of S3. */
  readonly backupTo?: string | undefined;
  /** The path of the key that encrypts the backups. */
  readonly backupKey?: string | undefined;
  readonly rejoin?: boolean;
  /** Undefined if only this machine can reach the server. */
  readonly secure?: boolean | undefined;
  /** The path of the key file. */
  readonly clusterKey?: string | undefined;
}

/** Returns the configuration file of a server, with a comment on each setting. */
export function configurationOf(answers: Answers): string {
  const { servers, me, dataDir, http, etcd, backupTo, backupKey, rejoin, secure, clusterKey } = answers;
  const part = (comment: string, setting: object) => `# ${comment}\n${stringify(setting, { lineWidth: 0 })}`;
  const listen = listenOf(answers);
  // A secure server speaks all protocols by default.
  const isLocalOnly = secure === undefined && servers.length === 1 && isLoopbackAddress(servers[0]!);
  return [
    part(
      'This server\'s index in the list below, from 0. With "hostname", the name of the machine decides.',
      { me },
    ),
    part("The servers that form the cluster, in the same order on each of them.", {
      servers: servers.map(({ host, port }) => ({ ip: host, port })),
    }),
    listen &&
      part("All addresses of this machine, because its own host name may resolve to a loopback address.", {
        listen,
      }),
    isLocalOnly &&
      http !== "off" &&
      part("Lets every language use this server's port. Beyond loopback, this needs secure: true.", {
        protocols: ["native", "http", "etcd"],
      }),
    part("The directory of this server's data.", { dataDir }),
    part(
      "How far undo and watches reach back. At most a million writes or 256 MiB are kept. The same on each server.",
      {
        history: { age: "7d" },
      },
    ),
    backupTo &&
      part(
        "A full backup each hour, and all changes between them. The same on each server, and all must share a directory.",
        {
          backup: { to: backupTo, continuous: "5s", keyFile: backupKey },
        },
      ),
    http !== "off" &&
      part("The web console, /metrics, /readyz and the JSON API.", { http: { listen: formatAddress(http) } }),
    etcd &&
      part("etcd's API, for Kubernetes, etcdctl and other clients of etcd.", {
        etcd: { listen: formatAddress(etcd) },
      }),
    secure === true && part("All traffic is encrypted, and every client must log in.", { secure }),
    secure === false &&
      part("Whoever reaches this server can read and write, until you enable authentication.", { secure }),
    clusterKey &&
      part("The secret by which the servers know each other. The same on each of them.", { clusterKey }),
    rejoin &&
      part("This server replaces its own member when its data directory is lost or corrupt.", { rejoin }),
  ]
    .filter(Boolean)
    .join("\n");
}

/**
 * Returns the `listen` setting: all addresses if the list of servers gives this server's address as a host name, otherwise
 * undefined. Listening on that host name could make the server unreachable, because Debian resolves a machine's own name to
 * the loopback address 127.0.1.1.
 */
function listenOf({ servers, me, needsIpv6, isIpv6Loopback }: Answers): string | undefined {
  if (isIpv6Loopback) return undefined;
  const candidates = typeof me === "number" ? [servers[me]!] : servers;
  const { port } = candidates[0]!;
  return candidates.every((server) => isName(server.host) && server.port === port)
    ? formatAddress({ host: needsIpv6 ? "::" : "0.0.0.0", port })
    : undefined;
}

export function isName(host: string): boolean {
  return !isIp(host) && !isLocalhost(host);
}
