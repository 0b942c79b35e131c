import { isToldByLeader, type MemberList } from "../../client/cluster/member-list.ts";
import { KVError } from "../../client/kv-error.ts";
import type { Client, Context } from "../context.ts";
import { awaitScrubs, type Verdict } from "../status/await-scrubs.ts";
import { isSameAddress, isSurplus, refusal, type SyncGoal } from "./sync-plan.ts";

/** The call that starts a scrub gets only a second, which a throttled process may miss. */
const attemptsMax = 3;

/**
 * The surplus voters may have the only sound copies of the data. So this throws if a voter that stays is corrupt, or if no
 * majority of them could be checked. Returns a note for each one that is not proven sound.
 */
export async function scrubRemaining(
  context: Context,
  client: Client,
  goal: SyncGoal,
  list: MemberList,
  timeoutMs: number,
): Promise<string[]> {
  const voters = list.members.filter(({ role }) => role === "voter");
  const staying = voters.filter(({ address }) => !isSurplus(goal, address));
  const leaving = voters.filter((voter) => !staying.includes(voter));
  if (leaving.length === 0) return [];
  for (let attempt = 1; ; attempt++) {
    // A surplus server that found corruption would begin to rejoin while it is being removed.
    const stays = (address: string): boolean => !leaving.some((each) => isSameAddress(each.address, address));
    const begun = (await client.scrubOnly(stays)).filter(({ address }) => stays(address));
    const all = await awaitScrubs(context, client, begun, timeoutMs);
    const verdicts = staying.map(
      ({ nodeId, address }): Pick<Verdict, "address" | "result" | "text"> =>
        all.find((each) => each.nodeId === nodeId) ??
        all.find((each) => isSameAddress(each.address, address)) ?? {
          address,
          result: "unchecked",
          text: "it was not reached",
        },
    );
    const corrupt = verdicts.find(({ result }) => result === "damaged");
    if (corrupt !== undefined)
      throw refusal(
        `${corrupt.address} would stay, and is corrupt (${corrupt.text})`,
        "repair that member first",
      );
    const notes = verdicts.flatMap(({ address, result, text }) =>
      result === "sound" ? [] : `${address} could not be checked for corruption (${text})`,
    );
    if (2 * verdicts.filter(({ result }) => result === "unchecked").length < staying.length) return notes;
    if (attempt < attemptsMax) continue;
    const error = refusal(notes.join("; "), "start or repair the members that stay");
    throw isToldByLeader(list) ? error : new KVError("not-done", "Unreachable", error.message);
  }
}
