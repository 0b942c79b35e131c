import { ServiceError } from "../../../src/api/service-error.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { clusterLogin } from "../../../src/wire/users/login.ts";

const requester = { source: ownSource, login: clusterLogin, timeoutMs: 2000, isGone: false };

/**
 * Does what an operator must do for a member with a peer URL that has moved: `etcdctl member update`. Whoever is still
 * listed at the new URL must make way first: a member that has moved too or lost its disk, or an unused reservation.
 */
export async function updatePeerUrls(own, clock, machines) {
  const { server } = own;
  for (;;) {
    await new Promise((resume) => clock.after(300, resume));
    const { member } = server.services;
    if (member === undefined) continue;
    await update(member.membership, member.nodeId, own.peerUrl);
    // A server that has moved before it got any state cannot be asked itself.
    for (const { server, peerUrl } of machines) {
      const { nodeId, membership } = server?.services.member ?? {};
      if (membership?.list.length === 0) await update(member.membership, nodeId, peerUrl);
    }
  }
}

async function update(membership, nodeId, url) {
  const urlOf = (member) => member?.peerUrls?.[0];
  const listed = urlOf(membership.list.find((member) => member.nodeId === nodeId));
  if (listed === undefined || listed === url) return;
  const holder = membership.list.find((member) => urlOf(member) === url);
  const moved = holder?.nodeId ?? nodeId;
  const wanted = holder === undefined ? url : `http://moving-${moved}:1`;
  try {
    await membership.update(requester, moved, [wanted]);
  } catch (error) {
    if (!(error instanceof ServiceError)) throw error;
  }
}
