/** What servers compare before they form a cluster, and the words for a difference. */

import { formatAddress } from "../../address/address.ts";
import type { ListedServer } from "../../config/config.ts";
import { advice, type Dialect, worded } from "../../lib/advice.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Identity } from "../../replica/datadir/identity.ts";
import type { Members } from "../../replica/members/members.ts";
import { type Profile, peerPlacesOf, titleOf } from "../../replica/members/profile.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import {
  type FormReplies,
  type FormReply,
  type FormRequest,
  unknownAddresses,
} from "./formation-messages.ts";

/** How many digits of a checksum are shown in a message. */
const checksumDigitsShown = 12;

/**
 * Answers another server's request to form a cluster. Used when this server already belongs to a cluster or is joining one.
 */
export function answerFormed(
  servers: readonly ListedServer[],
  identity: Identity,
  level: FeatureLevel,
  request: FormRequest,
  dialect: Dialect | undefined,
): FormReply {
  const { place, nodeId, clusterId } = identity;
  const backup = originChecksum(identity);
  const state = identity.state === "joined" ? "formed" : identity.state;
  const isSame = request.prepare === undefined || request.prepare.clusterId === clusterId;
  const text =
    disagreementWith(servers, identity, request, dialect) ??
    (isSame ? "" : `This server is already part of cluster ${clusterId}`);
  return { place, nodeId, backup, state, clusterId, accepted: text === "", text, level };
}

/**
 * Returns the peer addresses of the reserved members that `asker` may claim, for `FormReply.reserved`. They include a member
 * that it has already claimed, in case that reply was lost.
 */
export function reservedFor(asker: NodeId, members: Members | undefined): string | undefined {
  if (members === undefined || members.list.length === 0) return unknownAddresses;
  const claimed = members.list.filter(({ claimant }) => claimant === asker);
  return [...members.reserved, ...claimed].flatMap(peerPlacesOf).join(" ") || undefined;
}

/**
 * Whether the answering server's cluster may have reserved a member for the server `own`. Only its leader knows for sure.
 */
export function mayAwait({ reserved = "" }: FormReply, own: Profile): boolean {
  return (
    reserved === unknownAddresses || peerPlacesOf(own).some((place) => reserved.split(" ").includes(place))
  );
}

/**
 * Says why `reply` comes from a server of another cluster than the one that this directory is meant for. That is usual while
 * machines are set up anew one after another. Undefined if it may be the same cluster.
 */
export function whyForeign(
  { origin, clusterId }: Identity,
  token: string | undefined,
  reply: FormReply,
  replies: FormReplies,
): string | undefined {
  const isAlone = reply.state === "alone";
  // Skip the comparison of tokens within the same cluster, and for restored data directories, which compare checksums
  // instead.
  if (isAlone ? origin !== undefined || reply.backup !== "" : reply.clusterId === clusterId) return undefined;
  // Collect `membership.token` from all servers of that cluster, because members that were added later often have none.
  const fellows = isAlone
    ? [reply]
    : [...replies.values()].filter((other) => other.clusterId === reply.clusterId);
  const tokens = fellows.flatMap((other) => other.token ?? []);
  if (token !== undefined && tokens.length > 0 && !tokens.includes(token)) {
    const has = `has the cluster token ${JSON.stringify(tokens[0])}, not ${JSON.stringify(token)}`;
    if (isAlone) return `${has}: give all servers the same token`;
    if (origin === undefined)
      return `${has}: to replace its cluster, set that server up anew too; to join it, give this one that token`;
  } else {
    // etcdutl derives this id from its own token, which the server need not be given.
    const restoredId = origin?.founders?.clusterId;
    if (isAlone || restoredId === undefined || restoredId === reply.clusterId) return undefined;
  }
  return (
    `still belongs to cluster ${reply.clusterId}: a restore makes a new cluster, so restore that server too ` +
    "after moving its data aside (a single lost member needs no restore: it is removed and added again)"
  );
}

/** Says so if the data directories were restored from different backups, or only some were restored. */
export function differenceOfDirectories(
  servers: readonly ListedServer[],
  identity: Identity,
  replies: FormReplies,
  dialect: Dialect | undefined,
): string | undefined {
  const backups = new Map([[identity.place, originChecksum(identity)]]);
  for (const [place, { backup, stance }] of replies) if (stance !== "importing") backups.set(place, backup);
  if (new Set(backups.values()).size === 1) return undefined;
  const told = [...backups]
    .toSorted(([a], [b]) => a - b)
    .map(([place, backup]) => `${formatServer(servers[place]!)} has ${describeBackup(backup)}`);
  const wayOut =
    identity.origin?.founders === undefined
      ? `${worded(advice.restoreAll, dialect)}, or ${worded(advice.moveAll, dialect)}`
      : "stop the members, move their data directories aside, and " +
        "run etcdutl snapshot restore on each machine with the same snapshot, members, token and --bump-revision";
  return `the data directories differ: ${told.join(", ")}; ${wayOut}`;
}

export function disagreementWith(
  servers: readonly ListedServer[],
  identity: Identity,
  request: FormRequest,
  dialect: Dialect | undefined,
): string | undefined {
  const own = formatServers(servers);
  // Name each server in the error texts, instead of saying "this server". The sender of the request may log these texts too,
  // and in its log "this server" would mean the wrong one.
  const address = servers[identity.place];
  const here =
    address === undefined ? worded(advice.serverAt(identity.place), dialect) : formatServer(address);
  const there = worded(advice.serverAt(request.place), dialect);
  const sameList = worded(advice.sameList, dialect);
  if (request.servers !== own)
    return `The server lists differ: ${here} has ${own}, ${there} has ${request.servers}; ${sameList}`;
  if (request.place === identity.place || request.place >= servers.length)
    return `Two servers claim index ${identity.place} of the list; give each ${worded(advice.ownPlace, dialect)}`;
  const backup = originChecksum(identity);
  if (request.backup !== backup)
    return (
      `The data directories differ: ${here} has ${describeBackup(backup)}, ` +
      `${there} has ${describeBackup(request.backup)}`
    );
  return undefined;
}

/** Returns the name of a server, if it has one, and its address. */
export function formatServer(server: ListedServer): string {
  return titleOf({ address: formatAddress(server), name: server.name });
}

/** Formats each server's address, peer port and name. All servers of a new cluster must agree on this text. */
export function formatServers(servers: readonly ListedServer[]): string {
  return servers
    .map((server) => {
      const { peerPort, name } = server;
      const port = peerPort === undefined ? "" : `,peerPort=${peerPort}`;
      return `${formatAddress(server)}${port}${name === undefined ? "" : `,name=${name}`}`;
    })
    .join(" ");
}

/** Stands for the checksum in the origin of a directory that was seeded from a source. */
export const seedChecksum = "seed";

export function isSeeded({ origin }: Identity): boolean {
  return origin?.checksum === seedChecksum;
}

/**
 * Returns the checksum of the backup from which the data directory was restored, or "". A standby's seed also gives "", to
 * match the empty directories of its other servers.
 */
export function originChecksum(identity: Identity): string {
  return isSeeded(identity) ? "" : (identity.origin?.checksum ?? "");
}

function describeBackup(checksum: string): string {
  return checksum === "" ? "nothing" : `backup ${checksum.slice(0, checksumDigitsShown)}`;
}
