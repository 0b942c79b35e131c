import {
  type Address,
  formatAddress,
  isAnyHost,
  isLoopbackAddress,
  isServerUrl,
  parseAddress,
  placeOf,
} from "../../address/address.ts";
import { tcpUrlsOf } from "../../address/listen-url.ts";
import { isPeerless, parsePeerUrl } from "../../address/member-url.ts";
import { type ListedServer, peerAddressOf, type ServerConfig } from "../../config/config.ts";
import { mainPortProtocolsOf } from "../../config/main-port.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";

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
  /** Where clients of etcd find the node. Absent when it does not serve etcd's API. */
  readonly etcdUrl?: string;
  /** The member's peer URLs as the operator gave them. etcd's tools identify the member by these URLs. */
  readonly peerUrls?: readonly string[];
  /** If present, etcd's list of members shows these instead of `etcdUrl`. */
  readonly clientUrls?: readonly string[];
}

/** This server's entry in the setting `servers`, plus the URLs and client address that only its own settings contain. */
export type OwnServer = ListedServer &
  Pick<Profile, "etcdUrl" | "peerUrls" | "clientUrls"> & {
    /** Where clients find a server whose listed address is for members only. */
    readonly clientAddress?: string;
  };

export function ownServer(config: ServerConfig): OwnServer {
  const { servers, me, etcd, tls, secure, membership = {} } = config;
  const { peerUrls, clientUrls } = membership;
  const server = { ...servers[me]!, ...(peerUrls && { peerUrls }), ...(clientUrls && { clientUrls }) };
  const isOnMainPort = mainPortProtocolsOf(config).includes("etcd");
  // Clients of the main port cannot reach a port on another address of loopback.
  const urls = tcpUrlsOf(etcd?.listen).filter(
    (each) =>
      !(
        secure &&
        isOnMainPort &&
        !etcd?.nativeClients &&
        isLoopbackAddress(each) &&
        each.host !== server.host
      ),
  );
  const url =
    urls.find(({ host }) => host === server.host || isAnyHost(host)) ??
    urls.find((each) => !isLoopbackAddress(each)) ??
    urls[0];
  if (etcd === undefined || url === undefined) {
    const ofMainPort = isOnMainPort ? `${secure || tls ? "https" : "http"}://${formatAddress(server)}` : "";
    const etcdUrl = etcd?.advertise ?? (isServerUrl(ofMainPort) ? ofMainPort : undefined);
    return { ...server, ...(etcdUrl && { etcdUrl }) };
  }
  // Whether the listen URL identifies this server alone. No two members may share an address, so the advertised URLs, which
  // may be a load balancer's, are not used here.
  const isOwn = !isAnyHost(url.host) && (!isLoopbackAddress(url) || isLoopbackAddress(server));
  const address = formatAddress(etcd.nativeClients && isOwn ? url : { host: server.host, port: url.port });
  const etcdUrl =
    etcd.advertise ?? `${(url.isTls ?? (secure || tls !== undefined)) ? "https" : "http"}://${address}`;
  return {
    ...server,
    ...(isServerUrl(etcdUrl) && { etcdUrl }),
    ...(etcd.nativeClients && { clientAddress: address }),
  };
}

/**
 * Returns the profile (addresses, name and level) of a server. `level` is the highest feature level that the server
 * supports.
 */
export function profileOf(server: OwnServer, level: FeatureLevel): Profile {
  const { peerPort, name, etcdUrl, peerUrls, clientUrls, clientAddress } = server;
  return {
    address: clientAddress ?? formatAddress(server),
    ...((peerPort ?? clientAddress) !== undefined && { peerAddress: formatAddress(peerAddressOf(server)) }),
    ...(level > 1 && { level }),
    ...(name !== undefined && { name }),
    ...(etcdUrl !== undefined && { etcdUrl }),
    ...(peerUrls && !isPeerless(server) && { peerUrls }),
    ...(clientUrls && { clientUrls }),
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

/** Returns where `own` sends a join request to `server`. The client ports of servers with peer URLs may refuse it. */
export function joinAddressOf(own: OwnServer, server: ListedServer): Address {
  return own.peerUrls === undefined ? server : peerAddressOf(server);
}

/** Copies the `Profile` fields out of a larger object, such as a `Member`. */
export function profileIn({
  address,
  peerAddress,
  level,
  name,
  etcdUrl,
  peerUrls,
  clientUrls,
}: Profile): Profile {
  return {
    address,
    ...(peerAddress !== undefined && { peerAddress }),
    ...(level !== undefined && { level }),
    ...(name !== undefined && { name }),
    ...(etcdUrl !== undefined && { etcdUrl }),
    ...(peerUrls && { peerUrls }),
    ...(clientUrls && { clientUrls }),
  };
}

/** Whether a member's record (`listed`) already matches the profile that its server reports (`told`). */
export function isSameProfile(listed: Profile, told: Profile): boolean {
  return JSON.stringify(profileIn(listed)) === JSON.stringify(profileIn(updatedProfile(listed, told)));
}

/**
 * Merges the profile that a server reports (`told`) into its member's record (`listed`). The listed peer URLs stay, because
 * the operator set them, unless a server without peer URLs moves to another address.
 */
export function updatedProfile(listed: Profile, told: Profile): Profile {
  const { peerUrls } = listed;
  // Keep the listed addresses if the server reports different peer URLs. etcd reads that flag only at the first start, so
  // operators leave it outdated.
  if (peerUrls !== undefined && told.peerUrls !== undefined && !sharesPeerUrl(listed, told)) {
    const { peerAddress: _, ...rest } = told;
    return {
      ...rest,
      peerUrls,
      address: listed.address,
      ...(listed.peerAddress && { peerAddress: listed.peerAddress }),
    };
  }
  const isStill =
    told.peerUrls !== undefined ||
    peerAddressIn(listed) === peerAddressIn(told) ||
    sharesPeerUrl(listed, told);
  return peerUrls !== undefined && isStill ? { ...told, peerUrls } : told;
}

/** Whether two servers name the same host and port, in their peer URLs or else as their peer addresses. */
export function sharesPeerUrl(one: Profile, other: Profile): boolean {
  const places = peerPlacesOf(one);
  return peerPlacesOf(other).some((place) => places.includes(place));
}

export function peerPlacesOf(profile: Profile): string[] {
  const addresses = profile.peerUrls?.map(parsePeerUrl) ?? [parseAddress(peerAddressIn(profile))];
  return addresses.filter((address) => address !== undefined).map(placeOf);
}

/** Formats a node for messages: "NAME at ADDRESS", or just the address if the node has no name. */
export function titleOf({ name, address }: { address: string; name?: string | undefined }): string {
  return name === undefined ? address : `${name} at ${address}`;
}
