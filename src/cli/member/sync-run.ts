import { existsSync } from "node:fs";
import { type Address, parseFindableAddress, placeOf } from "../../address/address.ts";
import { isToldByLeader } from "../../client/cluster/member-list.ts";
import { KVError } from "../../client/kv-error.ts";
import { messageOf } from "../../lib/error.ts";
import { newId } from "../../replica/datadir/ids.ts";
import { titleOf } from "../../replica/members/profile.ts";
import { usageError } from "../args.ts";
import type { Call, Client, Command, Context } from "../context.ts";
import { exitStatus, failedOutcomeOf } from "../exit-status.ts";
import { isDeclined } from "../kv/delete.ts";
import { stderrFor } from "../output/messages.ts";
import { jsonLine } from "../output/output.ts";
import { findTarget } from "../resolve-target.ts";
import { withClient } from "../with-client.ts";
import { lookUpServers, refuseUnknownSurplus } from "./sync-names.ts";
import { isSurplus, type MemberSyncPlan, planMemberSync, refusal, type SyncGoal } from "./sync-plan.ts";
import { scrubRemaining } from "./sync-scrub.ts";
import { survey } from "./sync-survey.ts";

/** What the command has done, or with `--dry-run` would do. */
interface Synced extends MemberSyncPlan {
  /** Why the members may not match the given addresses. */
  readonly warning?: string;
}

const removalsMax = 5;
const nothing: MemberSyncPlan = { remove: [], reserve: [], notes: [] };

export async function runSync(
  context: Context,
  call: Call<"dry-run" | "yes" | "optional-credentials" | "within">,
  command: Command,
): Promise<number> {
  const goal = goalOf(call, command);
  const isDryRun = call.flags.has("dry-run");
  const asks = !isDryRun && !call.flags.has("yes");
  if (asks && !context.stdin.isTerminal)
    throw usageError(
      "member sync cannot ask, because stdin is not a terminal; give --yes or --dry-run",
      command,
    );
  const { servers, timeoutMs, tls, withKey } = await findTarget(context, call.settings);
  const names = await lookUpServers(servers, timeoutMs);
  const passWithoutList = (warning: string): number => {
    refuseUnknownSurplus(goal, names);
    return report(context, call, { ...nothing, warning });
  };
  // This comes before the credentials are read, because they may not exist before the first installation.
  if (names.present.length === 0) return passWithoutList("no server's host name is known");
  // An upgrade that only adds credentials brings their files after its hook.
  const files = [tls?.ca, tls?.cert, tls?.key, context.environment.KVRAFT_PASSWORD_FILE];
  const isMissing = call.flags.has("optional-credentials") && files.some((path) => path && !existsSync(path));
  if (isMissing && !names.present.some((address) => isSurplus(goal, address)))
    return passWithoutList("the password file or a file for TLS does not exist");
  const target = await withKey();
  const { keyHolder } = target;
  const sync = async (client: Client): Promise<number> => {
    const found = await survey(client, goal, names);
    const [tlsProblem] = call.flags.has("optional-credentials") ? [] : client.tlsProblems();
    if (tlsProblem !== undefined)
      throw refusal(
        tlsProblem,
        keyHolder === undefined
          ? "correct the flags for TLS"
          : "use the cluster's key, or set secure to false for a cluster that is not secure",
      );
    if ("warning" in found) return report(context, call, { ...nothing, ...found });
    const plan = planMemberSync(goal, found.list);
    if (isDryRun || plan.remove.length + plan.reserve.length === 0) return report(context, call, plan);
    if (asks) {
      context.stderr.write(linesOf(plan, true));
      if (await isDeclined(context, "Change the members? [y/N] ")) return exitStatus.negative;
    }
    const notes = [...plan.notes, ...(await scrubRemaining(context, client, goal, found.list, timeoutMs))];
    return report(
      context,
      call,
      await carryOut(client, goal, { ...plan, notes }, (tls ?? keyHolder) === undefined ? "http" : "https"),
    );
  };
  return withClient(context, call.settings, sync, { target });
}

function goalOf({ positionals, flags }: Call<"within">, command: Command): SyncGoal {
  const wanted = new Map<string, Address>();
  for (const text of positionals) {
    const address = parseFindableAddress(text);
    if (address === undefined)
      throw usageError(
        `member sync found ${JSON.stringify(text)}, wanted the host:port of a server`,
        command,
      );
    wanted.set(placeOf(address), address);
  }
  const pattern = flags.get("within");
  const glob = typeof pattern === "string" ? new Bun.Glob(pattern.toLowerCase()) : undefined;
  return { wanted: [...wanted.values()], isWithin: (address) => glob?.match(address) === true };
}

async function carryOut(
  client: Client,
  goal: SyncGoal,
  plan: MemberSyncPlan,
  scheme: string,
): Promise<Synced> {
  // The removal comes first, so that its refusal leaves everything as it was.
  await removeSurplus(client, goal, plan);
  const random32 = (): number => crypto.getRandomValues(new Uint32Array(1))[0]!;
  for (const [at, { peerAddress }] of plan.reserve.entries()) {
    try {
      await client.reserveVoter(newId({ random32 }), `${scheme}://${peerAddress}`);
    } catch (error) {
      // A missing reservation endangers no voter, and the caller may be about to cure the outage.
      if (failedOutcomeOf(error) !== "not-done" || (await client.members()).leaderId !== "") throw error;
      const warning = `no member was reserved for ${plan.reserve[at]!.address} (${messageOf(error)})`;
      return { ...plan, reserve: plan.reserve.slice(0, at), warning };
    }
  }
  return plan;
}

/** A surplus server may rejoin under a new id after the plan was made, so only the leader's list proves that it is gone. */
async function removeSurplus(client: Client, goal: SyncGoal, { remove }: MemberSyncPlan): Promise<void> {
  for (let [attempt, surplus] = [0, remove]; surplus.length > 0; attempt++) {
    if (attempt === removalsMax)
      throw new KVError(
        "unknown",
        "ErrMembers",
        `Cannot confirm that ${surplus[0]!.address} is removed; run the command again`,
      );
    await client.changeMembers({ remove: surplus.map(({ nodeId }) => nodeId) });
    const list = await client.members();
    if (isToldByLeader(list)) surplus = planMemberSync(goal, list).remove;
  }
}

function report(context: Context, { flags, settings }: Call<"dry-run">, synced: Synced): number {
  const { remove, reserve, notes, warning } = synced;
  const stderr = stderrFor(settings.format, context.stderr);
  for (const note of notes) stderr.write(`kvraft: ${note}\n`);
  if (warning !== undefined)
    stderr.write(
      `kvraft: warning: the members are not synced: ${warning}; run this again when that has changed\n`,
    );
  const dryRun = flags.has("dry-run");
  const removed = remove.map(({ nodeId, address }) => ({ nodeId, address }));
  context.stdout.write(
    settings.format === "json"
      ? jsonLine({ removed, reserved: reserve, dryRun, warning })
      : linesOf(synced, dryRun) || "nothing was changed\n",
  );
  return exitStatus.done;
}

function linesOf({ remove, reserve }: MemberSyncPlan, isPlanned: boolean): string {
  const [removed, reserved] = isPlanned ? ["would remove", "would reserve"] : ["removed", "reserved"];
  return [
    ...remove.map((member) => `${removed} ${titleOf(member)} (${member.nodeId})\n`),
    ...reserve.map(({ address }) => `${reserved} a voter for ${address}\n`),
  ].join("");
}
