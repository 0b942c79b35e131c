import { type Address, formatAddress } from "../address/address.ts";
import { adminCalls } from "../api/admin-calls.ts";
import type { JoinAnswer } from "../api/calls/members.ts";
import { Backoff } from "../env/tasks/backoff.ts";
import { advice, worded } from "../lib/advice.ts";
import { KvraftError } from "../lib/error.ts";
import type { Member } from "../replica/members/members.ts";
import {
  isSameProfile,
  ownProfile,
  ownServer,
  type Profile,
  peerAddressIn,
  sharesPeerUrl,
  updatedProfile,
} from "../replica/members/profile.ts";
import type { Replica } from "../replica/replica.ts";
import { JoinErrors } from "./start/join-errors.ts";
import { Joining } from "./start/joining.ts";

const [publishMsMin, publishMsMax] = [10, 5_000];
/** How often a node without a list of members and without a leader repeats its join request, in ms. */
const joinAgainMs = 2_000;

/**
 * Keeps this node's address and name up to date in the replicated list of members, which is where peers look them up. If
 * the list disagrees with this node's configuration, asks the leader to update the list.
 */
export class OwnAddress {
  readonly #replica: Replica;
  /** The server from the flag --join. */
  readonly #join: Address | undefined;
  readonly #own: Profile;
  #asking: Joining<JoinAnswer> | undefined;
  /**
   * The members' addresses at the time of the last warning that they differ from the setting `servers`. Prevents the same
   * warning from being logged twice.
   */
  #loggedMembers = "";
  /**
   * Whether the list of members has had this process's peer URL. If so, a different URL there is newer than the settings.
   */
  #wasListed = false;
  readonly #backoff = new Backoff(publishMsMin, publishMsMax);
  /** Outlives each request, so that a repeated request does not log the same redirect again. */
  readonly #errors = new JoinErrors();
  #joinAgainAtMs = 0;
  /** The last record of this node in which `tick` found nothing to correct. */
  #checked: Member | undefined;

  constructor(replica: Replica, join: Address | undefined) {
    this.#replica = replica;
    this.#join = join;
    this.#own = ownProfile(replica.config, replica.level);
  }

  /**
   * Compares this node's record in the list of members with this node's own settings. If they differ, asks the leader to
   * correct the record. Called at startup, and each time the list changes.
   */
  check(members: readonly Member[]): void {
    const { nodeId } = this.#replica.identity;
    const known = members.find((member) => member.nodeId === nodeId);
    if (known !== undefined && !isSameProfile(known, this.#own)) this.#moved(known);
    if (this.#own.peerUrls === undefined) this.#compareLists(members);
    else if (known?.peerUrls !== undefined) this.#compareUrls(known);
  }

  /**
   * Sends new URLs of this node over the link to the leader, which is quick and needs no other port. Called several
   * times a second.
   */
  tick(): void {
    const { members, raft, peers, env, level } = this.#replica;
    const { nodeId } = this.#replica.identity;
    if (members.inForce.list.length === 0 && raft.leader === undefined) return this.#joinAgain();
    const known = members.inForce.list.find((member) => member.nodeId === nodeId);
    if (known === undefined || known === this.#checked) return;
    if (isSameProfile({ ...known, level }, { ...this.#own, level })) this.#checked = known;
    if (known === this.#checked || this.#hasMoved(known)) return;
    if (raft.leader === undefined || raft.leader === nodeId) return;
    if (env.clock.monotonicMs() < this.#backoff.untilMs) return;
    this.#backoff.pause(env.clock.monotonicMs());
    void peers.ask(raft.leader, adminCalls.join, { nodeId, ...this.#own }, publishMsMax).then((reply) => {
      if (reply.kind === "failure") return;
      this.#asking?.stop();
      this.#asking = undefined;
    });
  }

  stop(): void {
    this.#asking?.stop();
  }

  /**
   * A node that has just joined waits for the leader to send the list of members. The list may never come: the node may be
   * removed at any time, or all members may have new addresses. It has no peer to dial, so only a join request finds out.
   */
  #joinAgain(): void {
    const [{ addresses, clock }, join] = [this.#replica, this.#join];
    const others = () => [...(join === undefined ? [] : [join]), ...addresses.joinAddresses];
    if (clock.monotonicMs() < this.#joinAgainAtMs || others().length === 0) return;
    this.#joinAgainAtMs = clock.monotonicMs() + joinAgainMs;
    this.#ask(others);
  }

  /**
   * Whether this node's address differs from its record `known`. A new `clientAddress` is no move: founding members are
   * first listed without it, because the others cannot know it.
   */
  #hasMoved(known: Profile): boolean {
    if (ownServer(this.#replica.config).clientAddress === undefined)
      return placeOf(known) !== placeOf(this.#own);
    return peerAddressIn(known) !== peerAddressIn(updatedProfile(known, this.#own));
  }

  #compareUrls(known: Member): void {
    if (sharesPeerUrl(known, this.#own)) {
      this.#wasListed = true;
      return;
    }
    const [listed, own] = [`${known.peerUrls}`, `${this.#own.peerUrls}`];
    if (listed === this.#loggedMembers) return;
    this.#loggedMembers = listed;
    const follow = `at its next start, change ${worded(advice.peerSettings, this.#replica.config.dialect)} to match`;
    const update = `"etcdctl member update ${known.nodeId} --peer-urls ${own}"`;
    const way = this.#wasListed
      ? follow
      : `${follow}. Only if the cluster's URL is the old one, run ${update}`;
    this.#replica.log(
      "warn",
      `The cluster lists this member at ${listed}, so its peer URL ${own} is ignored; ${way}`,
    );
  }

  #compareLists(members: readonly Member[]): void {
    const listed = this.#replica.config.servers.map(formatAddress).toSorted().join(" ");
    // This node's own record is about to follow its configuration.
    const addressOf = ({ nodeId, address }: Member): string =>
      nodeId === this.#replica.identity.nodeId ? this.#own.address : address;
    const found = [...new Set(members.map(addressOf))].toSorted().join(" ");
    if (found === "" || listed === found || found === this.#loggedMembers) return;
    this.#loggedMembers = found;
    // For a server that lists only itself, the condition `ServersOutdated` warns.
    this.#replica.log(
      found.split(" ").includes(listed) ? "info" : "warn",
      `The configuration lists ${listed}, and the members of the cluster are ${found}: this server uses the members`,
    );
  }

  /**
   * Asks the leader to update this node's outdated entry (`known`) in the list of members. To find the leader, this node
   * tries every known address of the other members, because they may have moved too.
   */
  #moved(known: Profile): void {
    const others = () => this.#replica.addresses.joinAddresses;
    if (this.#asking !== undefined || others().length === 0) return;
    if (this.#hasMoved(known))
      this.#replica.log(
        "warn",
        `The cluster looks for this node at ${placeOf(known)}, and it is at ${placeOf(this.#own)} now: asking the others ` +
          "to change that",
      );
    this.#ask(others, () => {
      // Only MemberUpdate moves a member that has peer URLs.
      if (this.#own.peerUrls === undefined)
        this.#replica.log("info", `The cluster looks for this node at ${placeOf(this.#own)} now`);
    });
  }

  /** Asks the leader to store this node's address. If the cluster refuses permanently, calls the callback `failed`. */
  #ask(via: () => readonly Address[], stored?: () => void): void {
    const { env, identity, config, level, log, failed } = this.#replica;
    const [{ clusterId, nodeId }, address] = [identity, ownServer(config)];
    if (this.#asking !== undefined) return;
    this.#asking = new Joining(adminCalls.join, {
      env,
      via,
      clusterId,
      nodeId,
      address,
      level,
      log: (line) => log("info", line),
      errors: this.#errors,
    });
    this.#asking.run().then(
      () => {
        this.#asking = undefined;
        stored?.();
      },
      (error: unknown) => {
        if (!(error instanceof KvraftError)) throw error;
        failed(error);
      },
    );
  }
}

/** Formats a node's addresses and its name, if it has one, for a log line. */
function placeOf({ address, peerAddress, name }: Profile): string {
  const place = peerAddress === undefined ? address : `${address} (members: ${peerAddress})`;
  return name === undefined ? place : `${place} as ${name}`;
}
