import { isLoopbackHost, parseAddress } from "../../address/address.ts";
import { isToldByLeader, type MemberList, type MemberStatus } from "../../client/cluster/member-list.ts";
import { KVError } from "../../client/kv-error.ts";
import { titleOf } from "../../replica/members/profile.ts";
import type { Client, Context } from "../context.ts";
import { tellWarning } from "../output/messages.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { type DoneChange, doneChange } from "./done-change.ts";
import { type FoundNode, findNode, type MemberName, neverMember, noMember } from "./name.ts";

/** A voter, and the learner that takes its place. */
export interface NamedReplacement {
  readonly old: MemberName;
  readonly new: MemberName;
}

/**
 * The membership change that the user asked for. `promote` lists the learners that become voters. `replace` lists pairs of a
 * voter and the learner that takes its place.
 */
export interface WantedChange {
  readonly promote: readonly MemberName[];
  readonly replace: readonly NamedReplacement[];
}

const pollMs = 100;
/** How long `member add` and `member replace` wait for a new server to join as a learner, in ms. */
const appearMsMax = 10_000;
/**
 * `member add` and `member replace` fail after this many ms without a leader, or after this many ms in which a learner is
 * unreachable.
 */
const silentMsMax = 30_000;

/**
 * Requests a membership change, and retries until the learners have caught up and the leader accepts the change.
 *
 * Sends the first request as soon as the learners have joined, even if they still lag, so that an impossible change fails
 * early. There is no time limit for catching up, but this function throws if a learner is unreachable for `silentMsMax`.
 */
export async function changeWhenCaughtUp(
  context: Context,
  client: Client,
  wanted: WantedChange,
  timeoutMs: number,
): Promise<DoneChange> {
  const progress = new ProgressLine(context.stderr);
  const patience = new WaitLimits(wanted, timeoutMs);
  let isFirst = true;
  try {
    for (;;) {
      const list = await client.members();
      const found = isToldByLeader(list) ? find(wanted, list, patience.mayAppear) : undefined;
      const missing = patience.check(list, found);
      if (found !== undefined && missing === undefined && (isFirst || !found.coming.some(isBehind))) {
        if (isFirst) warnOfLoopback(context, list, found);
        isFirst = false;
        if (await isMade(client, found)) return doneChange(found.coming, found.going);
      }
      progress.show(() => progressText(missing, found));
      await Bun.sleep(pollMs);
    }
  } finally {
    progress.clear();
  }
}

/**
 * A requested membership change, with each command-line argument resolved to a node. `coming` lists all nodes to promote,
 * and `going` all nodes to remove.
 */
interface Found {
  readonly promote: readonly FoundNode[];
  readonly replace: readonly { readonly old: FoundNode; readonly new: FoundNode }[];
  readonly coming: readonly FoundNode[];
  readonly going: readonly FoundNode[];
  /** The first server that should become a voter but has not joined the cluster yet. Undefined when all have joined. */
  readonly missing: MemberName | undefined;
}

/**
 * Resolves the names in a requested membership change to nodes of `list`. Throws if a name matches several members, or if a
 * node to be replaced is neither a member nor recently removed. While a server `mayAppear`, it is also awaited at the
 * address or with the name of a removed node.
 */
function find({ promote, replace }: WantedChange, list: MemberList, mayAppear: boolean): Found {
  const gone = replace.find(({ old }) => findNode(list, old) === undefined);
  if (gone !== undefined) throw neverMember("replace", gone.old, list);
  const missing = [...promote, ...replace.map((pair) => pair.new)].find((name) => {
    const node = findNode(list, name);
    return node === undefined || (mayAppear && node.member === undefined && node.nodeId !== name);
  });
  const promoted = promote.flatMap((name) => findNode(list, name) ?? []);
  const replaced = replace.flatMap((pair) => {
    const next = findNode(list, pair.new);
    return next === undefined ? [] : { old: findNode(list, pair.old)!, new: next };
  });
  const coming = [...promoted, ...replaced.map((pair) => pair.new)];
  return { promote: promoted, replace: replaced, coming, going: replaced.map(({ old }) => old), missing };
}

/** No server refuses such a list, because the move that corrects it passes through one. */
function warnOfLoopback(context: Context, { members }: MemberList, { going }: Found): void {
  const staying = members.filter(({ nodeId }) => !going.some((node) => node.nodeId === nodeId));
  const isLocal = ({ address }: MemberStatus): boolean => isLoopbackHost(parseAddress(address)?.host ?? "");
  const [local, remote] = [staying.find(isLocal), staying.find((member) => !isLocal(member))];
  if (local === undefined || remote === undefined) return;
  tellWarning(
    context,
    `${local.address} is a loopback address, which ${remote.address} and clients on other machines cannot reach. Move ` +
      "that member: give it its machine's network address in the setting servers, and restart it",
  );
}

function isBehind({ member }: FoundNode): boolean {
  return member?.behind !== undefined;
}

/** Requests the membership change once. Returns true when it is made, and false when a learner has not caught up yet. */
async function isMade(client: Client, { promote, replace }: Found): Promise<boolean> {
  try {
    await client.changeMembers({
      promote: promote.map(({ reference }) => reference),
      replace: replace.map((pair) => ({ old: pair.old.reference, new: pair.new.reference })),
    });
    return true;
  } catch (error) {
    if (error instanceof KVError && error.code === "ErrBehind" && error.outcome === "refused") return false;
    throw error;
  }
}

/**
 * Limits how long a membership change waits for each of these: a leader to be elected, a new server to join, and a learner
 * to reply. A longer timeout of the command extends each limit.
 */
class WaitLimits {
  readonly #action: string;
  readonly #appearMs: number;
  readonly #silentMs: number;
  readonly #startMs = performance.now();
  readonly #heardMs = new Map<string, number>();
  #leaderMs = this.#startMs;

  constructor({ replace }: WantedChange, timeoutMs: number) {
    this.#appearMs = Math.max(appearMsMax, timeoutMs);
    this.#silentMs = Math.max(silentMsMax, timeoutMs);
    this.#action = replace.length > 0 ? "replace a member by" : "add";
  }

  get mayAppear(): boolean {
    return performance.now() - this.#startMs < this.#appearMs - 10 * pollMs;
  }

  /**
   * Throws if one of these takes too long: the election of a leader, the joining of a new server, or a reply from a learner.
   * Otherwise returns the name of a server that has not joined yet, if any. Call this after each poll of the member list.
   */
  check(list: MemberList, found: Found | undefined): MemberName | undefined {
    const nowMs = performance.now();
    if (found !== undefined) this.#leaderMs = nowMs;
    else if (nowMs - this.#leaderMs > this.#silentMs)
      throw new KVError(
        "not-done",
        "Unreachable",
        `Cannot change the members: there was no leader for ${this.#silentMs / 1000} s; nothing was changed; ` +
          "kvraft status shows which servers are reachable",
      );
    const missing = found?.missing;
    if (missing !== undefined && nowMs - this.#startMs > this.#appearMs)
      throw noMember(this.#action, missing, list);
    for (const { member } of found?.coming ?? []) {
      if (member === undefined || member.role !== "learner") continue;
      if (member.isActive !== false) this.#heardMs.set(member.nodeId, nowMs);
      const heardMs = this.#heardMs.get(member.nodeId) ?? this.#startMs;
      if (nowMs - heardMs > this.#silentMs) throw silent(member, this.#silentMs);
    }
    return missing;
  }
}

function progressText(missing: MemberName | undefined, found: Found | undefined): string {
  if (found === undefined) return "waiting for a leader";
  if (missing !== undefined) return `waiting for ${missing} to join`;
  const texts = found.coming.flatMap(({ member }) =>
    member?.behind === undefined ? [] : `${titleOf(member)}: ${member.behind}`,
  );
  return texts.length === 0 ? "changing the members" : texts.join(", ");
}

function silent(member: MemberStatus, silentMs: number): KVError {
  return new KVError(
    "not-done",
    "Unreachable",
    `Cannot make ${titleOf(member)} a voter: the leader has heard nothing from it for ${silentMs / 1000} s; ` +
      "nothing was changed, and the server is still a learner; start the server, and run this command again",
  );
}
