import { assert } from "../../../src/lib/assert.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import type { RaftState } from "../../../src/raft/raft-options.ts";
import type {
  Configuration,
  Entry,
  EntryId,
  Index,
  NodeId,
  RaftMessage,
  ReadIndexState,
  Term,
  Write,
} from "../../../src/raft/types.ts";
import { decodeMembers, type Members, noMembers, wasRemoved } from "../../../src/replica/members/members.ts";
import { describeEntry, describeId, describeMessage } from "../../unit/raft/describe.ts";
import { dumbQuorum } from "../../unit/raft/dumb-quorum.ts";
import { checkProgress, checkState, checkStep } from "../../unit/raft/invariants.ts";
import { Majorities } from "../../unit/raft/majorities.ts";
import { ChangeChecker } from "./change-checker.ts";
import { DurableLog } from "./durable-log.ts";

/** The core of one node during one life of its process. */
interface Life {
  readonly id: NodeId;
  before: RaftState;
  ticks: number;
  /**
   * For each peer, the tick at which it last answered this node in the present term. A leader counts each member as heard at
   * its election, and each new member when it is added.
   */
  readonly heardAt: Map<NodeId, number>;
  /** For a leader: the last tick at which a quorum had answered within one election timeout. */
  quorumAtTick: number;
  /** For a leader: the log index that it knew each follower to have. */
  readonly matches: Map<NodeId, Index>;
  /** For each read, by its context: the index of the last decided entry when the read began. */
  readonly reads: Map<number, Index>;
  /** The configuration at the last check. */
  configuration: Configuration;
}

/** Events of a run that are easily missed. */
export interface RaftCoverage {
  /** How many logs began anew after a snapshot, and how many continued. */
  begunAnew: number;
  wentOn: number;
  joint: number;
  learners: number;
  removed: number;
  /** How many campaigns a leader requested, and how many of them were won. */
  asked: number;
  handedOver: number;
  leaders: number;
  /** How many processes ran on a directory that was set back and had lost something. */
  forgetful: number;
}

const kinds: readonly Entry["kind"][] = ["noop", "command", "config"];

/**
 * Checks the cores of all nodes at each step, and each message that leaves a core. It checks the rules for a single
 * node, and the properties of figure 3 of the paper. Only an observer of all nodes can check these properties. For each
 * property there is a record that must never change, not even after a crash, because a node must remember its promises.
 */
export class RaftChecker {
  readonly #electionTicksMin: number;
  readonly #lives = new Map<Raft, Life>();
  readonly #disks = new Map<NodeId, DurableLog>();
  readonly #current = new Map<NodeId, Raft>();
  readonly #isUp: (raft: Raft) => boolean;
  readonly #majorities = new Majorities();
  /** All decided configurations, oldest first. */
  readonly #configurations: { readonly index: Index; readonly members: Members }[] = [];
  /** Nodes that lost their disks. These nodes must never come back. */
  readonly #wiped = new Set<NodeId>();
  /** Nodes whose directory was replaced by an earlier copy, and the cores that ran on such copies. */
  readonly #setBack = new Set<NodeId>();
  readonly #forgetful = new WeakSet<Raft>();
  /**
   * How much of the decided log a leader's own disk had when the leader sent its last heartbeats, and the heartbeats
   * before.
   */
  readonly #toldHeld = new Map<NodeId, { readonly last: Index; readonly before: Index }>();
  /**
   * A leader's directory lost entries that the leader had counted for itself since its last heartbeats. The database does
   * not promise to survive this.
   */
  #isUntoldLost = false;
  readonly changes = new ChangeChecker();
  readonly coverage: RaftCoverage = {
    begunAnew: 0,
    wentOn: 0,
    joint: 0,
    learners: 0,
    removed: 0,
    asked: 0,
    handedOver: 0,
    leaders: 0,
    forgetful: 0,
  };
  /** Election safety: the leader of each term. */
  readonly #leaders = new Map<Term, NodeId>();
  /** The vote of each voter in each term: from `voter term` to the candidate. */
  readonly #votes = new Map<string, NodeId>();
  /** The pre-votes: from `candidate term` to the voters. */
  readonly #forecasts = new Map<string, Set<NodeId>>();
  /** Nodes that a leader has asked to campaign at once, with the term. These nodes need no pre-vote (thesis 3.10). */
  readonly #asked = new Set<string>();
  /** Log matching, by induction: from `index term` to a hash of the entry and the term before it. */
  readonly #entries = new Map<string, number>();
  /** The decided entries, from index 1 on. All nodes must agree with this history. */
  readonly #decided: { readonly term: Term; readonly hash: number; readonly committedIn: Term }[] = [];

  /** The index of the entry that forms the cluster. */
  readonly #firstIndex: Index;

  /** `isUp` says whether the process of a core is alive. `base` is the entry for which the state of a backup stands. */
  constructor(electionTicksMin: number, isUp: (raft: Raft) => boolean, base: EntryId | undefined) {
    this.#isUp = isUp;
    this.#firstIndex = 1 + (base?.index ?? 0);
    if (base !== undefined) this.#decided.push({ term: base.term, hash: 0, committedIn: base.term });
    this.#electionTicksMin = electionTicksMin;
  }

  isDecided({ index, term }: EntryId): boolean {
    return this.#decided[index - 1]?.term === term;
  }

  /** The index of the last decided entry. */
  get decidedIndex(): Index {
    return this.#decided.length;
  }

  /** The number of terms with a leader. */
  get leadersCount(): number {
    return this.#leaders.size;
  }

  /** The members by the last decided configuration. Undefined before the first one is decided. */
  get members(): Members | undefined {
    return this.#configurations.at(-1)?.members;
  }

  /** Whether the removal of this node is decided. */
  isRemoved(id: NodeId): boolean {
    return this.members !== undefined && wasRemoved(this.members, id);
  }

  /** All configurations that may be in force: the last decided one, and later ones in the logs. */
  get openConfigurations(): Configuration[] {
    const { members } = this;
    const all: Configuration[] = members === undefined ? [] : [members];
    const last = this.#lastDecided;
    for (const [id, raft] of this.#current)
      if (
        !this.#wiped.has(id) &&
        raft.configuration.incoming.length > 0 &&
        raft.getState().last.index >= last.index
      )
        all.push(raft.configuration);
    return all;
  }

  /**
   * The node has lost its disk. Its earlier promises still count. The node never speaks again, so it cannot vote for a
   * candidate that lacks these entries. Every later majority has another node that holds them.
   */
  wiped(id: NodeId): void {
    this.#wiped.add(id);
  }

  /**
   * The directory of this node was set back. Its earlier promises still count, as for a lost disk. The checker does not
   * record what the node says from now on, because no member may count it.
   */
  setBack(id: NodeId): void {
    this.#setBack.add(id);
  }

  /** The lost disk of the node is back, with all its promises. */
  returned(id: NodeId): void {
    this.#wiped.delete(id);
  }

  get wipedIds(): ReadonlySet<NodeId> {
    return this.#wiped;
  }

  get #lastDecided(): EntryId {
    return { index: this.#decided.length, term: this.#decided.at(-1)?.term ?? 0 };
  }

  /** Returns the core of the node's present or last process. */
  coreOf(id: NodeId): Raft | undefined {
    return this.#current.get(id);
  }

  get ids(): NodeId[] {
    return [...this.#current.keys()];
  }

  ticked(raft: Raft): void {
    if (this.#forgetful.has(raft)) return;
    const life = this.#lifeOf(raft);
    life.ticks++;
  }

  stepped(raft: Raft): void {
    if (this.#forgetful.has(raft)) {
      assert(!raft.isLeader, "a node whose directory was set back never leads");
      return;
    }
    const life = this.#lifeOf(raft);
    const { before } = life;
    const state = raft.getState();
    checkState(state);
    checkStep(before, state);
    this.#noticeConfiguration(raft, life, state);
    const isAnotherLog = state.last.term !== before.last.term || state.firstIndex > before.last.index;
    if (isAnotherLog) this.#checkInForce(raft, state);
    if (state.role === "leader") {
      checkProgress(state, raft.progress);
      if (before.role !== "leader" || before.term !== state.term) this.#elected(raft, life, state);
      this.#checkContact(life, raft.configuration);
      if (raft.isSettled)
        assert(
          isVoterOf(raft.configuration, state.id),
          `${state.id} leads term ${state.term}, but knows that it is no longer a voter`,
        );
      this.#checkMatches(raft, life);
    }
    if (state.role === "candidate" && (before.role !== "candidate" || before.term !== state.term))
      this.#checkForecast(state, raft.configuration);
    if (state.role.endsWith("candidate") && before.role !== state.role) this.#checkMayLead(raft, state);
    if (state.durable !== before.durable) this.#checkDurable(raft, state);
    if (state.commit > before.commit) this.#checkCommits(raft, state, before.commit);
    if (state.last.index !== before.last.index || state.last.term !== before.last.term)
      this.#checkMajorities();
    life.before = state;
  }

  /** The node has installed a snapshot. It must be the state after a decided entry, with the members of that moment. */
  restored(raft: Raft, snapshot: EntryId, configuration: Configuration): void {
    if (this.#forgetful.has(raft)) return;
    const { id, before } = this.#lifeOf(raft);
    const { index, term } = snapshot;
    const what = `${id} takes over the state after entry ${describeId(snapshot)}`;
    assert(index > before.applied, `${what}, but has already applied ${before.applied}`);
    assert(this.#decided[index - 1]?.term === term, `${what}, which is not decided`);
    const decided = this.#configurations.findLast((each) => each.index <= index)?.members;
    // The state of a backup has no members.
    const right = decided ?? noMembers;
    assert(
      JSON.stringify(right) === JSON.stringify(configuration),
      `${what} with the members ${JSON.stringify(configuration)}, wanted ${JSON.stringify(right)}`,
    );
    const own = index > before.last.index ? undefined : raft.entries(index, 0)[0];
    const goesOn = own?.term === term;
    if (goesOn) this.coverage.wentOn++;
    else this.coverage.begunAnew++;
    this.#diskOf(id).restored(snapshot, goesOn);
  }

  heard(raft: Raft, message: RaftMessage): void {
    if (this.#forgetful.has(raft)) return;
    const life = this.#lifeOf(raft);
    const isAnswer = message.kind === "append-entries-reply" || message.kind === "heartbeat-reply";
    if (isAnswer && message.term === life.before.term) life.heardAt.set(message.from, life.ticks);
  }

  /**
   * Checks messages that promise something about a node's state. They may leave only after the disk holds that state.
   */
  sent(raft: Raft, messages: readonly RaftMessage[]): void {
    if (messages.some(({ kind }) => kind === "heartbeat")) {
      const { id, durable, commit } = raft.getState();
      const before = this.#toldHeld.get(id)?.last ?? 0;
      this.#toldHeld.set(id, { before, last: Math.min(durable, commit) });
    }
    if (this.#forgetful.has(raft)) return;
    const { id } = this.#lifeOf(raft);
    const disk = this.#diskOf(id);
    for (const message of messages) {
      const holds = (ok: boolean, why: string) => {
        if (!ok) assert(false, `${why}: ${describeMessage(message)}, its disk has ${disk.describe()}`);
      };
      holds(message.from === id && message.to !== id, "a node speaks for itself, to others");
      holds(!this.#wiped.has(id), "a node whose disk was lost never speaks again");
      switch (message.kind) {
        case "request-vote":
          if (!message.preVote) {
            holds(disk.hasVote(message.term, id), "a campaign's own vote is durable first");
            holds(
              !message.isTransfer || this.#asked.has(`${id} ${message.term}`),
              "only a node that the leader has asked to campaign claims this",
            );
            this.#voted(id, message.term, id, message);
          }
          break;
        case "request-vote-reply":
          if (message.granted) this.#granted(disk, message, holds);
          break;
        case "append-entries":
          this.#checkEntries(message.prev.term, message.entries);
          break;
        case "timeout-now":
          this.#checkHandOver(raft, message);
          break;
        case "append-entries-reply":
          // A refusal promises nothing.
          if (!message.accepted) break;
          holds(disk.term >= message.term, "the term of an acceptance is durable first");
          holds(disk.lastIndex >= message.index, "accepted entries are durable first");
          break;
        default:
      }
    }
  }

  writeBegan(raft: Raft, write: Write): void {
    if (this.#forgetful.has(raft)) return;
    this.#diskOf(this.#lifeOf(raft).id).began(write);
  }

  writeEnded(raft: Raft): void {
    if (this.#forgetful.has(raft)) return;
    this.#diskOf(this.#lifeOf(raft).id).ended();
  }

  readAsked(raft: Raft, context: number): void {
    if (this.#forgetful.has(raft)) return;
    this.#lifeOf(raft).reads.set(context, this.decidedIndex);
  }

  /**
   * Checks that a linearizable read sees every entry that any node knew to be committed when the read began (thesis
   * 6.4).
   */
  readsConfirmed(raft: Raft, reads: readonly ReadIndexState[]): void {
    if (this.#forgetful.has(raft)) return;
    const life = this.#lifeOf(raft);
    for (const { context, index } of reads) {
      const wanted = life.reads.get(context);
      assert(wanted !== undefined, `${life.id} answers read ${context} once, on the node that got the read`);
      assert(
        index >= wanted,
        `read ${context} at ${life.id} sees entry ${index}, but ${wanted} was committed before it`,
      );
      life.reads.delete(context);
    }
  }

  /** Checks entries that go to a state machine. */
  committed(raft: Raft, entries: readonly Entry[]): void {
    if (this.#forgetful.has(raft)) return;
    const { id, before } = this.#lifeOf(raft);
    let index = before.applied;
    for (const entry of entries) {
      assert(entry.index === ++index, `${id} applies in order, each entry once: ${describeEntry(entry)}`);
      const decided = this.#decided[index - 1];
      assert(decided !== undefined, `${id} applies only what is decided: ${describeEntry(entry)}`);
      if (decided.term !== entry.term || decided.hash !== hashOf(entry))
        assert(
          false,
          `${id} applies ${describeEntry(entry)}, but another entry of term ${decided.term} is decided`,
        );
    }
    this.stepped(raft);
  }

  /** The process of the node has ended. Its next process answers anew, and reports again how much of the log it has. */
  forgot(raft: Raft, id: NodeId): void {
    if (this.#forgetful.has(raft)) return;
    const life = this.#lifeOf(raft);
    life.matches.delete(id);
    life.heardAt.delete(id);
  }

  /** A new process of a node begins. Its former process is over. */
  born(raft: Raft): void {
    const state = raft.getState();
    const { id } = state;
    assert(state.role === "follower", "a node starts as a follower");
    const former = this.#current.get(id);
    const wasLeader = former !== undefined && this.#lives.get(former)?.before.role === "leader";
    if (former !== undefined) this.#lives.delete(former);
    // The copy may be as good as the directory that it replaced.
    if (this.#setBack.has(id) && !this.#diskOf(id).isKept(raft, state)) {
      this.coverage.forgetful++;
      const isTermKept = state.term >= this.#diskOf(id).term;
      if (wasLeader && isTermKept && state.last.index >= (this.#toldHeld.get(id)?.before ?? 0))
        this.#isUntoldLost = true;
      this.#current.delete(id);
      this.#forgetful.add(raft);
      return;
    }
    // The commit index on the disk is checked like a new one.
    const before = { ...state, commit: state.applied };
    assert(!this.#wiped.has(id), `${id} has lost its disk, and never comes back as itself`);
    const heardAt = new Map<NodeId, number>();
    this.#lives.set(raft, {
      id,
      before,
      ticks: 0,
      heardAt,
      quorumAtTick: 0,
      matches: new Map(),
      reads: new Map(),
      configuration: raft.configuration,
    });
    this.#current.set(id, raft);
    this.#diskOf(id).recovered(raft, state);
    this.#checkMajorities();
  }

  #lifeOf(raft: Raft): Life {
    const life = this.#lives.get(raft);
    assert(life !== undefined, "a core is seen before it is called");
    return life;
  }

  #diskOf(id: NodeId): DurableLog {
    let disk = this.#disks.get(id);
    if (disk === undefined) {
      disk = new DurableLog(id);
      this.#disks.set(id, disk);
    }
    return disk;
  }

  #granted(
    disk: DurableLog,
    message: Extract<RaftMessage, { kind: "request-vote-reply" }>,
    holds: (ok: boolean, why: string) => void,
  ): void {
    const { from, to, term } = message;
    if (message.preVote) {
      const key = `${to} ${term}`;
      const voters = this.#forecasts.get(key);
      if (voters === undefined) this.#forecasts.set(key, new Set([from]));
      else voters.add(from);
      return;
    }
    holds(disk.hasVote(term, to), "a vote is durable first");
    this.#voted(from, term, to, message);
  }

  #voted(voter: NodeId, term: Term, candidate: NodeId, message: RaftMessage): void {
    const key = `${voter} ${term}`;
    const other = this.#votes.get(key);
    if (other !== undefined && other !== candidate)
      assert(
        false,
        `one vote per term, also across restarts; it went to ${other}: ${describeMessage(message)}`,
      );
    this.#votes.set(key, candidate);
  }

  #elected(raft: Raft, life: Life, state: RaftState): void {
    const { id, term } = state;
    const other = this.#leaders.get(term);
    assert(other === undefined || other === id, `one leader per term: ${id} and ${other} in ${term}`);
    this.#leaders.set(term, id);
    const votes = new Set<NodeId>();
    for (const voter of this.#disks.keys()) if (this.#votes.get(`${voter} ${term}`) === id) votes.add(voter);
    // The leader's own vote counts when it is durable, even if no other node has heard of it.
    if (!this.#votes.has(`${id} ${term}`) && this.#diskOf(id).hasVote(term, id)) votes.add(id);
    assert(dumbQuorum(raft.configuration, votes), `${id} leads term ${term} with ${votes.size} votes`);
    this.coverage.leaders++;
    if (this.#asked.has(`${id} ${term}`)) this.coverage.handedOver++;
    life.heardAt.clear();
    for (const member of membersOf(raft.configuration)) life.heardAt.set(member, life.ticks);
    life.matches.clear();
    // Leader completeness. Because of log matching, it is enough to check the last decided entry. A node that was away
    // may still win a term that is over, without the entries that were committed in later terms.
    let index = this.#decided.length;
    while (index > 0 && this.#decided[index - 1]!.committedIn > term) index--;
    if (index === 0 || index < state.firstIndex) return;
    const last = raft.entries(index, 0)[0];
    const has = last !== undefined && last.term === this.#decided[index - 1]!.term;
    assert(
      has,
      `${id} leads term ${term} without entry ${index}, which is decided; its log ends at ${describeId(state.last)}`,
    );
  }

  /**
   * CheckQuorum: when no quorum has answered a leader for two election timeouts, the leader must have stepped down
   * (thesis 6.2). Once in each election timeout a leader checks whether a quorum has answered since its last check. It uses
   * the configuration of that moment. So a new configuration counts from the next check on.
   */
  #checkContact(life: Life, configuration: Configuration): void {
    // A quorum was found in this tick already.
    if (life.quorumAtTick === life.ticks) return;
    if (dumbQuorum(configuration, this.#heardWithin(life, this.#electionTicksMin)))
      life.quorumAtTick = life.ticks;
    assert(
      life.ticks - life.quorumAtTick < this.#electionTicksMin,
      `${life.id} leads term ${life.before.term} though no quorum has answered for two election timeouts`,
    );
  }

  /** Returns the leader itself, and the nodes that have answered it within the last `ticks` ticks. */
  #heardWithin(life: Life, ticks: number): Set<NodeId> {
    const heard = new Set([life.id]);
    for (const [id, tick] of life.heardAt) if (tick >= life.ticks - ticks) heard.add(id);
    return heard;
  }

  /** Checks that a node counts only those entries as durable that its disk has received. */
  #checkDurable(raft: Raft, state: RaftState): void {
    const { durable, firstIndex, id } = state;
    if (durable < firstIndex) return;
    const entry = raft.entries(durable, 0)[0]!;
    const disk = this.#diskOf(id);
    if (!disk.has(entry))
      assert(false, `${id} counts ${describeId(entry)} as durable, its disk has ${disk.describe()}`);
  }

  #checkMatches(raft: Raft, life: Life): void {
    for (const peer of life.matches.keys()) if (!raft.progress.has(peer)) life.matches.delete(peer);
    for (const [peer, { match }] of raft.progress) {
      const before = life.matches.get(peer) ?? 0;
      if (match < before)
        assert(
          false,
          `${life.id} knew that ${peer} has the log up to ${before}, and now only up to ${match}`,
        );
      if (match > before) life.matches.set(peer, match);
    }
  }

  /**
   * PreVote: no node raises its term without the pre-votes of a quorum (thesis 9.6), unless the leader has asked it to
   * campaign.
   */
  #checkForecast(state: RaftState, configuration: Configuration): void {
    if (this.#asked.has(`${state.id} ${state.term}`)) return;
    const voters = new Set([state.id, ...(this.#forecasts.get(`${state.id} ${state.term}`) ?? [])]);
    assert(
      dumbQuorum(configuration, voters),
      `${state.id} campaigns in term ${state.term} with ${voters.size} pre-votes`,
    );
  }

  /**
   * Checks that only a voter campaigns: a voter by any configuration that may be in force. A learner must not campaign,
   * nor a node that knows of its own removal.
   */
  #checkMayLead(raft: Raft, { id, commit, last }: RaftState): void {
    const decided = this.#configurations.findLast(({ index }) => index <= commit)?.members;
    if (decided !== undefined && isVoterOf(decided, id)) return;
    for (let index = commit + 1; index <= last.index;)
      for (const { kind, data } of raft.entries(index, 1 << 20)) {
        if (kind === "config" && isVoterOf(decodeMembers(data), id)) return;
        index++;
      }
    assert(false, `${id} campaigns without a vote in any configuration that may be in force`);
  }

  /**
   * Checks that a leader transfers its leadership only to a node with the whole log on its disk (thesis 3.10). A
   * removed leader asks the node that has most of the log.
   */
  #checkHandOver(raft: Raft, message: RaftMessage): void {
    this.#asked.add(`${message.to} ${message.term + 1}`);
    this.coverage.asked++;
    const { role, last } = raft.getState();
    if (role !== "leader") return;
    const disk = this.#diskOf(message.to);
    if (!disk.has(last))
      assert(false, `${describeMessage(message)} before it has the log: ${disk.describe()}`);
  }

  /**
   * The configuration in force is the last one in the log, decided or not (section 6 of the paper). If the log has
   * none, it is the last one before the log begins.
   */
  #checkInForce(raft: Raft, { id, firstIndex, last }: RaftState): void {
    let right: Configuration | undefined;
    for (let index = firstIndex; index <= last.index;)
      for (const { kind, data } of raft.entries(index, 1 << 20)) {
        if (kind === "config") right = decodeMembers(data);
        index++;
      }
    right ??= this.#configurations.findLast(({ index }) => index < firstIndex)?.members;
    const found = membersOf(raft.configuration).join(" ");
    const wanted = right === undefined ? "" : membersOf(right).join(" ");
    assert(
      found === wanted,
      `${id} uses the last configuration in its log: found ${found}, wanted ${wanted}`,
    );
  }

  #noticeConfiguration(raft: Raft, life: Life, state: RaftState): void {
    const { configuration } = raft;
    if (configuration === life.configuration) return;
    // A leader counts a new member as heard at first.
    const known = new Set(membersOf(life.configuration));
    if (state.role === "leader")
      for (const id of membersOf(configuration)) if (!known.has(id)) life.heardAt.set(id, life.ticks);
    if (state.role === "leader") this.#checkNewVoters(life, configuration);
    life.configuration = configuration;
    this.#checkMajorities();
  }

  /**
   * Checks that a leader begins a change of the voters only if a majority of the future voters answers, and if each new
   * voter has some of the log. Otherwise the cluster could commit nothing, or each commit could have to wait for a new voter.
   */
  #checkNewVoters(life: Life, after: Configuration): void {
    const before = life.configuration;
    for (const id of after.incoming) {
      if (isVoterOf(before, id)) continue;
      const last = this.#current.get(id)?.getState().last.index ?? 0;
      assert(last > 0, `${id} becomes a voter, but has no state`);
    }
    if (after.outgoing.length === 0) return;
    for (const { nodeId, replaces } of (before as Members).list ?? [])
      if (replaces !== undefined && before.learners.includes(nodeId) && after.incoming.includes(nodeId))
        assert(
          !this.#heardWithin(life, this.#electionTicksMin / 2).has(replaces),
          `${nodeId} replaces ${replaces}, which answers`,
        );
    const heard = this.#heardWithin(life, 2 * this.#electionTicksMin);
    assert(
      dumbQuorum({ ...after, outgoing: [] }, heard),
      `${life.id} begins a change to the voters ${after.incoming.join(" ")}, but no majority of them answers`,
    );
  }

  #checkMajorities(): void {
    const { members } = this;
    if (members === undefined) return;
    const cores: Raft[] = [];
    for (const raft of this.#current.values()) if (this.#isUp(raft)) cores.push(raft);
    this.#majorities.check(cores, members, this.#lastDecided);
  }

  #checkEntries(termBefore: Term, entries: readonly Entry[]): void {
    let before = termBefore;
    let index = entries[0]?.index ?? 0;
    for (const entry of entries) {
      assert(entry.index === index++, "the entries of a message are contiguous");
      const key = `${entry.index} ${entry.term}`;
      const hash = crc32(entry.data, before * 4 + kinds.indexOf(entry.kind));
      const known = this.#entries.get(key);
      assert(
        known === undefined || known === hash,
        `logs that have ${describeEntry(entry)} are equal up to it`,
      );
      if (known === undefined) this.#entries.set(key, hash);
      before = entry.term;
    }
  }

  #checkCommits(raft: Raft, state: RaftState, commitBefore: Index): void {
    let index = Math.max(commitBefore + 1, state.firstIndex);
    while (index <= state.commit) {
      for (const entry of raft.entries(index, 1 << 20)) {
        if (entry.index > state.commit) break;
        this.#checkCommit(raft, state, entry);
        index++;
      }
    }
    if (state.role !== "leader") return;
    const { term } = this.#decided[state.commit - 1]!;
    assert(
      term === state.term,
      `a leader of term ${state.term} commits by counting only its own entries (5.4.2)`,
    );
  }

  #checkCommit(raft: Raft, state: RaftState, entry: Entry): void {
    const decided = this.#decided[entry.index - 1];
    if (decided !== undefined) {
      if (decided.term !== entry.term || decided.hash !== hashOf(entry))
        assert(
          false,
          `${state.id} commits ${describeEntry(entry)}, but another entry of term ${decided.term} is decided`,
        );
      return;
    }
    assert(this.#decided.length === entry.index - 1, "entries are decided in order");
    this.#decided.push({ term: entry.term, hash: hashOf(entry), committedIn: state.term });
    if (entry.kind === "config") this.#decideMembers(entry);
    // The formation of the cluster puts the first entry into every log, without a leader.
    if (entry.index === this.#firstIndex || this.#isUntoldLost) return;
    const held = new Set<NodeId>();
    for (const [id, disk] of this.#disks) if (disk.has(entry)) held.add(id);
    assert(
      dumbQuorum(raft.configuration, held),
      `${describeEntry(entry)} is committed by ${state.id} and durable on ${held.size} of ${membersOf(raft.configuration).length} nodes`,
    );
  }

  #decideMembers({ index, data }: Entry): void {
    const before = this.members;
    const members = decodeMembers(data);
    this.#configurations.push({ index, members });
    this.changes.decided(members);
    if (before === undefined) return;
    if (members.outgoing.length > 0) this.coverage.joint++;
    if (members.learners.length > before.learners.length) this.coverage.learners++;
    this.coverage.removed += members.removed.length - before.removed.length;
  }
}

function membersOf({ incoming, outgoing, learners }: Configuration): NodeId[] {
  return [...new Set([...incoming, ...outgoing, ...learners])];
}

function isVoterOf({ incoming, outgoing }: Configuration, id: NodeId): boolean {
  return incoming.includes(id) || outgoing.includes(id);
}

function hashOf(entry: Entry): number {
  return crc32(entry.data, entry.term * 4 + kinds.indexOf(entry.kind));
}
