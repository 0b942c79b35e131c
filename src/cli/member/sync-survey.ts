/** How `member sync` finds a list of members, and what it concludes if there is none. */

import { type Address, formatAddress } from "../../address/address.ts";
import type { NodeStatus } from "../../api/status.ts";
import { isToldByLeader, type MemberList } from "../../client/cluster/member-list.ts";
import { KVError } from "../../client/kv-error.ts";
import type { Client } from "../context.ts";
import { failedOutcomeOf, reportedCodeOf } from "../exit-status.ts";
import { refuseUnknownSurplus, type ServerNames } from "./sync-names.ts";
import { isSameAddress, isSurplus, type SyncGoal } from "./sync-plan.ts";

/** Without a list, `warning` says why the command passes nevertheless. */
export type MemberSurvey = { readonly list: MemberList } | { readonly warning: string };

/** Throws a KVError if there is no list, and a surplus server may be a voter. */
export async function survey(client: Client, goal: SyncGoal, names: ServerNames): Promise<MemberSurvey> {
  try {
    const found = await surveyLoggedIn(client, goal, names.present);
    if ("warning" in found) refuseUnknownSurplus(goal, names);
    return found;
  } catch (error) {
    // A release of the chart may have no password, and must still be upgraded as long as its size stays.
    if (reportedCodeOf(error) !== "ErrUnauthenticated") throw error;
    const announced = client.announcedMembers();
    const isListed = (address: Address): boolean =>
      announced.some((each) => isSameAddress(each, formatAddress(address)));
    const hasSurplus = [...announced, ...names.present].some((address) => isSurplus(goal, address));
    if (hasSurplus || !goal.wanted.every(isListed)) throw error;
    return { warning: "the servers refuse the login, but their members have the given addresses" };
  }
}

async function surveyLoggedIn(
  client: Client,
  goal: SyncGoal,
  existing: readonly string[],
): Promise<MemberSurvey> {
  const possibleMembers = async (): Promise<NodeStatus[]> =>
    (await client.status()).filter(({ address, reachable, role }) =>
      reachable ? role !== "waiting" : existing.includes(address),
    );
  const unformed = { warning: "the servers have no cluster" };
  if ((await possibleMembers()).length === 0) return unformed;
  // A status gets only a second, which a throttled process may miss. This call waits for the whole timeout.
  const list = await client.members().catch((error: unknown) => {
    if (failedOutcomeOf(error) !== "not-done") throw error;
  });
  if (list !== undefined && isToldByLeader(list)) return { list };
  const silent = await possibleMembers();
  // Another member's list may lack the newest voters, and a server that has just joined has no list yet.
  const isListed = (address: string) => list?.members.some((each) => isSameAddress(each.address, address));
  const surplus = silent.find(({ address }) => isSurplus(goal, address) && !isListed(address));
  if (surplus === undefined && list !== undefined && list.members.length > 0) return { list };
  const server = surplus ?? silent[0];
  if (server === undefined) return unformed;
  const { address, error = "it has no list of members" } = server;
  if (surplus === undefined) return { warning: `no member answers (${error})` };
  throw new KVError(
    "not-done",
    "Unreachable",
    `Cannot sync the members: no ${list ? "leader" : "member"} answers, and ${address} may be a voter (${error}); ` +
      "keep that server until the cluster answers again",
  );
}
