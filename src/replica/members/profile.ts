import { type ListedServer, peerAddressOf, type ServerConfig } from "../../config/config.ts";
import type { FeatureLevel } from "../../kv/feature-level.ts";
import { formatAddress, isServerUrl } from "../../lib/address.ts";

/** The addresses, supported feature level and name that a node publishes in the list of members. */
export interface Profile {
  /** `host:port` where clients find the node. */
  readonly address: string;
  /** The `host:port` at which other members connect to this node. If absent, they use the same address as clients. */
  readonly peerAddress?: string;
  /** The highest feature level that the node supports. Absent for level 1. */
  readonly level?: FeatureLevel;
  /** The name that people use for the node. Absent when the settings of the server have none. */
  readonly name?: string;
  /** Where clients of etcd find the node. Absent when it has no such port. */
  readonly etcdUrl?: string;
}

/** A server as it knows itself. The list of servers does not tell the others its URL. */
export type OwnServer = ListedServer & Pick<Profile, "etcdUrl">;

export function ownServer({ servers, me, etcd, tls }: ServerConfig): OwnServer {
  const server = servers[me]!;
  if (etcd === undefined) return server;
  const address = formatAddress({ host: server.host, port: etcd.listen.port });
  const etcdUrl = etcd.advertise ?? `${tls === undefined ? "http" : "https"}://${address}`;
  return isServerUrl(etcdUrl) ? { ...server, etcdUrl } : server;
}

/**
 * Returns the profile (addresses, name and level) of a server. `level` is the highest feature level that the server
 * supports.
 */
export function profileOf(server: OwnServer, level: FeatureLevel): Profile {
  const { peerPort, name, etcdUrl } = server;
  return {
    address: formatAddress(server),
    ...(peerPort !== undefined && { peerAddress: formatAddress(peerAddressOf(server)) }),
    ...(level > 1 && { level }),
    ...(name !== undefined && { name }),
    ...(etcdUrl !== undefined && { etcdUrl }),
  };
}

/**
 * Returns the profile (addresses, name and level) of the server with these settings. `level` is the highest feature level
 * that it supports.
 */
export function ownProfile(config: ServerConfig, level: FeatureLevel): Profile {
  return profileOf(ownServer(config), level);
}

/** Returns the `host:port` at which the other members connect to a node. */
export function peerAddressIn({ address, peerAddress = address }: Profile): string {
  return peerAddress;
}

/** Copies the `Profile` fields out of a larger object, such as a `Member`. */
export function profileIn({ address, peerAddress, level, name, etcdUrl }: Profile): Profile {
  return {
    address,
    ...(peerAddress !== undefined && { peerAddress }),
    ...(level !== undefined && { level }),
    ...(name !== undefined && { name }),
    ...(etcdUrl !== undefined && { etcdUrl }),
  };
}

export function isSameProfile(one: Profile, other: Profile): boolean {
  return JSON.stringify(profileIn(one)) === JSON.stringify(profileIn(other));
}

/** Formats a node for messages: "NAME at ADDRESS", or just the address if the node has no name. */
export function titleOf({ name, address }: { address: string; name?: string | undefined }): string {
  return name === undefined ? address : `${name} at ${address}`;
}
