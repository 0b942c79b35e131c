import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { editedTexts } from "../../faults/sim/canary.ts";

/**
 * Tests the tests: breaks a copy of the core in many ways, one after another, and checks that a test fails each time.
 *
 *     make mutations                all mutations; takes some minutes
 *     make mutations ONLY=pre-vote  mutations whose name contains this text
 *
 * The random clusters do not run (RUNS=0) unless RUNS is set, because a test that names the broken rule must fail. The
 * exit status is 1 when no test fails for a mutation.
 */
export const mutations: readonly (readonly [name: string, file: string, from: string, to: string])[] = [
  [
    "count old-term entries",
    "leader.ts",
    "if (index <= log.commit || log.term(index) !== term) return false;",
    "if (index <= log.commit) return false;",
  ],
  [
    "skip up-to-date check",
    "raft.ts",
    "    const mayVote = this.#vote === message.from || (this.#vote === undefined && this.#leader === undefined);\n    const granted = mayVote && this.#log.isUpToDate(message.last);",
    "    const mayVote = this.#vote === message.from || (this.#vote === undefined && this.#leader === undefined);\n    const granted = mayVote;",
  ],
  [
    "skip up-to-date in pre-vote",
    "raft.ts",
    "    const granted = mayVote && this.#log.isUpToDate(message.last);\n    if (granted) this.#timer.expectCandidate();",
    "    const granted = mayVote;\n    if (granted) this.#timer.expectCandidate();",
  ],
  [
    "vote twice per term",
    "raft.ts",
    "const mayVote = this.#vote === message.from || (this.#vote === undefined && this.#leader === undefined);",
    "const mayVote = this.#role !== 'leader' && this.#role !== 'candidate';",
  ],
  [
    "own vote before durable",
    "raft.ts",
    '    this.#reply({ ...this.#to(this.#options.id), kind: "request-vote-reply", preVote: false, granted: true });',
    "    this.#countVote(this.#options.id, true, false);",
  ],
  [
    "replies not held",
    "raft.ts",
    "if (this.#hardStateChanged || this.#log.hasUnwritten) this.#outbox.hold(nextId, message);",
    "if (nextId < 0) this.#outbox.hold(nextId, message);",
  ],
  [
    "replies not held for write in flight",
    "raft.ts",
    "else if (current !== undefined) this.#outbox.hold(current.id, message);",
    "else if (current === null) this.#outbox.hold(nextId, message);",
  ],
  [
    "replies held for the wrong write",
    "raft.ts",
    "this.#outbox.hold(nextId, message)",
    "this.#outbox.hold(Math.max(1, nextId - 1), message)",
  ],
  [
    "commit past verified",
    "follower.ts",
    "this.#log.commitTo(Math.min(message.commit, verified));",
    "this.#log.commitTo(Math.min(message.commit, this.#log.lastIndex));",
  ],
  [
    "truncate on delayed append",
    "raft-log.ts",
    "if (first < 0) return [];",
    "if (first < 0) { const end = entries.at(-1)?.index; if (end !== undefined && end < this.lastIndex && end >= this.#commit) { this.#truncate(end + 1); } return []; }",
  ],
  [
    "matchIndex goes back",
    "progress.ts",
    "    if (isNew) {\n      this.match = index;",
    "    this.match = index;\n    if (isNew) {",
  ],
  [
    "ABA durable: wrote compares index only",
    "raft-log.ts",
    "if (entry.index !== this.#durable + 1 || !this.has(entry)) break;",
    "if (entry.index !== this.#durable + 1 || entry.index > this.lastIndex) break;",
  ],
  [
    "ABA: durable not lowered on truncate",
    "raft-log.ts",
    "this.#durable = Math.min(this.#durable, from - 1);",
    "",
  ],
  [
    "ABA: unwritten entries dropped from memory",
    "raft-log.ts",
    "const kept = Math.min(this.#durable + 1, this.#unwritten);",
    "const kept = this.#durable + 1;",
  ],
  [
    "read without quorum",
    "leader.ts",
    "if (isQuorum(configuration(), has)) this.#reads.confirm();",
    "if (has(id)) this.#reads.confirm();",
  ],
  [
    "read before own-term commit",
    "raft.ts",
    "this.#leadership === undefined || !this.#leadership.hasCommittedInTerm",
    "this.#leadership === undefined",
  ],
  [
    "late heartbeat confirms newer read",
    "leader.ts",
    "progress.confirmedContext = Math.max(progress.confirmedContext, reply.context);",
    "progress.confirmedContext = this.#reads.context;",
  ],
  ["read context not counted up", "read-rounds.ts", "    this.#counter++;\n", "    this.#counter = 1;\n"],
  ["read index taken late", "read-rounds.ts", "index: commit };", "index: Math.max(0, commit - 1) };"],
  [
    "pre-vote always granted",
    "raft.ts",
    "    const granted = mayVote && this.#log.isUpToDate(message.last);\n    if (granted) this.#timer.expectCandidate();",
    "    const granted = mayVote || true;\n    if (granted) this.#timer.expectCandidate();",
  ],
  [
    "pre-vote skipped",
    "raft.ts",
    "    this.#countVote(this.#options.id, true, true);\n  }",
    "    this.#campaign('', false);\n  }",
  ],
  [
    "no check-quorum",
    "raft.ts",
    "if (!leadership.checkQuorum())\n",
    "if (!leadership.checkQuorum() && false)\n",
  ],
  ["check-quorum never forgets", "leader.ts", "      progress.isActive = false;\n", ""],
  ["no leader stickiness", "raft.ts", "if (this.#hearsLeader() && !message.isTransfer) return false;", ""],
  [
    "no leader stickiness, pre-vote too",
    "raft.ts",
    "return this.#leader !== undefined && this.#timer.elapsed < (earlyTicks ?? this.#options.electionTicksMin);",
    "return false;",
  ],
  [
    "old-term votes counted",
    "raft.ts",
    "if (message.term === this.#term) this.#dispatch(message);",
    "if (message.term === this.#term || message.kind === 'request-vote-reply') this.#dispatch(message);",
  ],
  ["held old-term messages released", "raft.ts", "if (message.term !== this.#term) continue;", ""],
  [
    "break in commit search",
    "leader.ts",
    "if (index <= log.commit || log.term(index) !== term) return false;",
    "for (let i = log.commit + 1; i <= index; i++) if (log.term(i) !== term) return false;\n    if (index <= log.commit) return false;",
  ],
  ["quorum of half", "quorum.ts", "count > ids.length / 2", "count >= ids.length / 2"],
  ["quorumIndex one off", "quorum.ts", "if (holders > ids.length / 2)", "if (holders >= ids.length / 2)"],
  [
    "leader counts memory, not disk",
    "leader.ts",
    "voter === id ? log.durable :",
    "voter === id ? log.lastIndex :",
  ],
  [
    "takeCommitted ignores durable",
    "raft-log.ts",
    "const limit = Math.min(this.#commit, this.#durable) + 1;",
    "const limit = this.#commit + 1;",
  ],
  [
    "heartbeat carries full commit",
    "leader.ts",
    "const commit = this.hasCommittedInTerm ? Math.min(match, log.commit) : 0;",
    "const commit = match * 0 + log.commit;",
  ],
  [
    "accept beyond the leader's log",
    "leader.ts",
    "if (reply.index > this.#options.log.lastIndex) return;",
    "",
  ],
  [
    "no log matching check",
    "follower.ts",
    "if (!this.#log.has(message.prev))",
    "if (prev.index > this.#log.lastIndex)",
  ],
  ["vote not reset with term", "raft.ts", "    this.#vote = undefined;\n", ""],
  [
    "term not adopted from replies",
    "raft.ts",
    "    const leader = isFromLeader(message)",
    "    if (message.kind === 'heartbeat-reply') return false;\n    const leader = isFromLeader(message)",
  ],
  ["probe never repeated", "progress.ts", "    this.#waitedTicks++;\n", ""],
  ["window never freed", "progress.ts", "for (; freed > 0; freed--) this.#inFlight.shift();", ""],
  ["window unbounded", "leader.ts", "progress.inFlightBytes < windowBytesMax &&", ""],
  [
    "proposals never refused as busy",
    "raft.ts",
    "this.#uncommittedBytes > this.#options.uncommittedBytesMax",
    "this.#uncommittedBytes > Infinity",
  ],
  [
    "hint ignored",
    "leader.ts",
    "progress.refused(reply.index, this.#options.log.lastAgreement(reply.hint).index);",
    "progress.refused(reply.index, reply.index - 1);",
  ],
  [
    "disk stall ignored",
    "raft.ts",
    "if (why !== undefined) return this.#becomeFollower(this.#term, undefined, why);",
    "",
  ],
  [
    "disk stall: no early step-down",
    "stalls.ts",
    "const isBehind = this.#log.commit > this.#log.durable;",
    "const isBehind = false;",
  ],
  [
    "heartbeats wait for disk",
    "raft.ts",
    'this.#outbox.send({ kind: "heartbeat-reply", from: to',
    'this.#reply({ kind: "heartbeat-reply", from: to',
  ],
  [
    "replication waits for the disk",
    "leader.ts",
    "progress.next <= log.lastIndex &&\n      progress.inFlightBytes",
    "progress.next <= log.durable &&\n      progress.inFlightBytes",
  ],
  ["overslept ignored", "raft.ts", 'if (this.#role === "leader" && ticks >=', "if (false && ticks >="],
  [
    "lost log not noticed",
    "message-check.ts",
    "if (commit <= log.lastIndex) return undefined;",
    "if (commit >= 0) return undefined;",
  ],
  [
    "timeout not drawn anew",
    "election-timer.ts",
    "    this.#timeout = this.#chance.int(this.#min, this.#max);",
    "    this.#timeout ||= this.#chance.int(this.#min, this.#max);",
  ],
  ["no no-op", "raft.ts", 'this.#append("noop", emptyBytes);', ""],
  [
    "candidate ignores same-term leader",
    "raft.ts",
    'if (this.#role !== "follower") this.#becomeFollower(this.#term, leader, "another node leads the term");',
    "",
  ],
  [
    "lower term not answered",
    "raft.ts",
    "if (answer) this.#outbox.send(answer);",
    "if (answer && false) this.#outbox.send(answer);",
  ],
  [
    "unreachable restarts the search",
    "progress.ts",
    '  becomeUnreachable(): void {\n    if (this.state === "replicate") this.#become("probe");',
    '  becomeUnreachable(): void {\n    this.#become("probe");',
  ],
  [
    "probe of an unreachable follower is no retry",
    "progress.ts",
    "    this.isPaused = true;\n    this.isRetry = true;\n",
    "    this.isPaused = true;\n",
  ],
  [
    "granting a vote does not reset the timer",
    "raft.ts",
    "      this.#vote = message.from;\n      this.#timer.voted();",
    "      this.#vote = message.from;",
  ],
  [
    "a leader with a hanging store does not hand over",
    "stalls.ts",
    "if (this.#storeTicks < stallTicks || voterCount === 1) return undefined;",
    "return undefined;",
  ],
  [
    "a hanging store does not step down",
    "stalls.ts",
    "if (this.#storeTicks < stallTicks + electionTicksMin && leadership.transferTo(undefined))",
    "if (leadership.transferTo(undefined))",
  ],
  [
    "the only voter steps down",
    "stalls.ts",
    " || voterCount === 1) return undefined;",
    ") return undefined;",
  ],
  ["campaigns with a hanging store", "stalls.ts", " && this.#storeTicks < electionTicksMin;", ";"],
  [
    "a node with a hanging store accepts the leadership",
    "raft.ts",
    "!isVoter(this.configuration, this.#options.id) || !this.#stalls.mayLead",
    "!isVoter(this.configuration, this.#options.id)",
  ],
  ["stale pre-vote counts", "raft.ts", "if (message.preVote && message.granted) return;", ""],
  [
    "a message from itself is handled",
    "raft.ts",
    " || message.from === message.to) return undefined;",
    ") return undefined;",
  ],
  [
    "dropped prev refused",
    "follower.ts",
    "if (prev.index < this.#log.firstIndex - 1) return",
    "if (false) return",
  ],
  [
    "dropped next sent",
    "leader.ts",
    "if (progress.next < log.firstIndex) progress.becomeSnapshot(log.firstIndex);",
    "",
  ],
  [
    "entries of older terms make room for proposals",
    "raft.ts",
    "if (entry.term === this.#term) this.#uncommittedBytes -=",
    "this.#uncommittedBytes -=",
  ],
  [
    "merge replaces all",
    "raft-log.ts",
    "entries.findIndex((entry) => !this.has(entry))",
    "(entries.length > 0 ? 0 : -1)",
  ],
  ["truncate keeps unwritten mark", "raft-log.ts", "this.#unwritten = Math.min(this.#unwritten, from);", ""],
  ["hung disk campaigns", "stalls.ts", "return !this.#write.hangsFor(electionTicksMin) && ", "return "],
  ["retry carries entries", "leader.ts", "!progress.isRetry && progress.next", "progress.next"],
  [
    "messages of unknown nodes are ignored",
    "raft.ts",
    "message.from === message.to) return undefined;",
    "message.from === message.to || !isVoter(this.configuration, message.from)) return undefined;",
  ],
  ["commit not bounded: max", "raft-log.ts", "if (index <= this.#commit) return false;\n", ""],
  [
    "stuck window never probed",
    "progress.ts",
    "if (this.#waitedTicks < (isAhead ? stuckTicks : probeTicks)) return;",
    "if (isAhead || this.#waitedTicks < probeTicks) return;",
  ],
  [
    "round per read",
    "leader.ts",
    "if (!this.#reads.hasWaiting || this.#reads.isUnderWay) return;",
    "if (!this.#reads.hasWaiting) return; if (this.#reads.isUnderWay) this.#reads.confirm();",
  ],
  // Changes of the members.
  [
    "quorum of the incoming half only",
    "quorum.ts",
    "return isMajority(configuration.incoming, has) && isMajority(configuration.outgoing, has);",
    "return isMajority(configuration.incoming, has);",
  ],
  [
    "commit by the incoming half only",
    "quorum.ts",
    "return Math.min(majorityIndex(configuration.incoming, held), majorityIndex(configuration.outgoing, held));",
    "return majorityIndex(configuration.incoming, held);",
  ],
  [
    "learner counted in quorums",
    "quorum.ts",
    "return isMajority(configuration.incoming, has) &&",
    "return isMajority([...configuration.incoming, ...configuration.learners], has) &&",
  ],
  [
    "learner counted in commits",
    "quorum.ts",
    "return Math.min(majorityIndex(configuration.incoming, held),",
    "return Math.min(majorityIndex([...configuration.incoming, ...configuration.learners], held),",
  ],
  [
    "change while another is open",
    "raft.ts",
    "!this.#configurations.isSettled || !leadership.hasCommittedInTerm",
    "!leadership.hasCommittedInTerm",
  ],
  [
    "change before an own-term commit",
    "raft.ts",
    "!this.#configurations.isSettled || !leadership.hasCommittedInTerm",
    "!this.#configurations.isSettled",
  ],
  [
    "change accepted during a transfer",
    "raft.ts",
    "!leadership.hasCommittedInTerm || leadership.isTransferring)",
    "!leadership.hasCommittedInTerm)",
  ],
  [
    "illegal changes made",
    "raft.ts",
    'if (text !== undefined) return { ok: false, reason: "illegal", text };',
    "",
  ],
  [
    "voters change at once",
    "configurations.ts",
    "return begins || keeps ? undefined :",
    "return true ? undefined :",
  ],
  [
    "joint after joint",
    "configurations.ts",
    "if (to.outgoing.length > 0 || !isSame(from.incoming, to.incoming))",
    "if (false)",
  ],
  [
    "any outgoing half",
    "configurations.ts",
    "to.outgoing.length > 0 && isSame(from.incoming, to.outgoing)",
    "to.outgoing.length > 0",
  ],
  ["a voter as a learner", "configurations.ts", "if (to.learners.some(", "if ([].some("],
  [
    "configuration in force when committed",
    "configurations.ts",
    "return this.#stack[this.#stack.length - 1]!.configuration;",
    "return this.#stack[0]!.configuration;",
  ],
  [
    "configuration not rolled back",
    "configurations.ts",
    "while (this.#stack[this.#stack.length - 1]!.index >= from) this.#stack.pop();",
    "this.#stack.splice(0, this.#stack.length, { index: 0, configuration: this.latest });",
  ],
  [
    "configuration lost at a restart",
    "raft.ts",
    "if (index > options.applied) this.#adopt",
    "if (false) this.#adopt",
  ],
  [
    "follower does not adopt a configuration",
    "follower.ts",
    "this.#onAppended(this.#log.merge(message.entries));",
    "this.#log.merge(message.entries);",
  ],
  ["leader does not adopt its change", "raft.ts", "    this.#adoptConfigurations([entry]);\n", ""],
  [
    "leader counts itself though it leaves",
    "leader.ts",
    "const replicated = quorumIndex(configuration(), (voter) =>",
    "const { incoming, outgoing, learners } = configuration();\n    const own = incoming.includes(id) ? incoming : [id, ...incoming.slice(1)];\n    const replicated = quorumIndex({ incoming: own, outgoing, learners }, (voter) =>",
  ],
  ["removed leader stays", "raft.ts", "if (this.#leadership === undefined || !isOver) return;", "return;"],
  ["a removed leader asks no voter to campaign", "raft.ts", "    this.#leadership.resign();\n", ""],
  ["learner campaigns", "raft.ts", "this.#configurations.mayLead(id) && ", ""],
  [
    "a removed node cannot lead although only its log has the removal",
    "configurations.ts",
    "return this.#stack.some(({ configuration }) => isVoter(configuration, id));",
    "return isVoter(this.latest, id);",
  ],
  [
    "a learner never forgets its leader",
    "raft.ts",
    'return this.#becomeFollower(this.#term, undefined, "cannot lead");',
    'return this.#becomeFollower(this.#term, this.#leader, "cannot lead");',
  ],
  [
    "a node that may not lead keeps its campaign",
    "raft.ts",
    'return this.#becomeFollower(this.#term, undefined, "cannot lead");',
    "{ this.#leader = undefined; return this.#timer.reset(); }",
  ],
  [
    "learners asked for votes",
    "raft.ts",
    "for (const to of voters(this.configuration).filter",
    "for (const to of [...voters(this.configuration), ...this.configuration.learners].filter",
  ],
  [
    "learners sent nothing",
    "leader.ts",
    "new Set(members(configuration()))",
    "new Set(configuration().incoming)",
  ],
  [
    "progress kept when a member leaves",
    "leader.ts",
    "for (const id of this.#progress.keys()) if (!present.has(id)) this.#progress.delete(id);",
    "",
  ],
  // Snapshots.
  [
    "a snapshot one entry too early",
    "leader.ts",
    "if (progress.next < log.firstIndex)",
    "if (progress.next <= log.firstIndex)",
  ],
  ["offers never repeated", "progress.ts", ": this.isPaused;", ': this.isPaused && this.state === "probe";'],
  [
    "offers without end",
    "leader.ts",
    "if (!progress.isPaused) this.#offerSnapshot(to);\n      progress.isPaused = true;",
    "this.#offerSnapshot(to);",
  ],
  [
    "late refusal ends the snapshot",
    "progress.ts",
    'if (index <= this.match || this.state === "snapshot") return false;',
    "if (index <= this.match) return false;",
  ],
  [
    "a snapshot fetched although the log has its entries",
    "follower.ts",
    "return index < start.index ? undefined",
    "return index <= start.index ? undefined",
  ],
  [
    "an offer proves nothing committed",
    "follower.ts",
    "if (this.#log.has(start)) this.#log.commitTo(start.index);",
    "",
  ],
  [
    "an offer of entries that the log has is not answered",
    "raft.ts",
    "this.#snapshotOffer = message.from;\n    else this.#reply(replyTo(message, answer));",
    "this.#snapshotOffer = message.from;",
  ],
  [
    "installSnapshot keeps what the snapshot contradicts",
    "raft-log.ts",
    "const goesOn = this.has(snapshot);",
    "const goesOn = this.lastIndex >= snapshot.index;",
  ],
  [
    "installSnapshot drops a log that goes on",
    "raft-log.ts",
    "const goesOn = this.has(snapshot);",
    "const goesOn = false;",
  ],
  [
    "installSnapshot forgets the configuration",
    "raft.ts",
    "    this.#configurations.installSnapshot(snapshot.index, configuration, goesOn);\n",
    "",
  ],
  [
    "installSnapshot keeps configurations of a dropped log",
    "configurations.ts",
    "logGoesOn ? this.#stack",
    "true ? this.#stack",
  ],
  [
    "installSnapshot forgets configurations of a log that goes on",
    "configurations.ts",
    "logGoesOn ? this.#stack",
    "false ? this.#stack",
  ],
  [
    "installSnapshot answered before the log begins anew",
    "raft.ts",
    'this.#reply({ ...this.#to(this.#leader), kind: "append-entries-reply", ...answer });',
    'this.#outbox.send({ ...this.#to(this.#leader), kind: "append-entries-reply", ...answer });',
  ],
  [
    "a new start of the log alone causes no write",
    "raft-log.ts",
    " || (this.#start !== undefined && !this.#isStarting)",
    "",
  ],
  [
    "the new start of the log is not written",
    "raft-log.ts",
    "    return this.#start;\n",
    "    return undefined;\n",
  ],
  [
    "an earlier write clears the new start of the log",
    "raft-log.ts",
    "if (this.#isStarting) this.#start = undefined;",
    "this.#start = undefined;",
  ],
  [
    "the start from a second snapshot is lost",
    "raft-log.ts",
    "this.#start = snapshot;\n    this.#isStarting = false;",
    "this.#start = snapshot;",
  ],
  [
    "entries up to the snapshot do not count as durable",
    "raft-log.ts",
    "this.#durable = Math.max(this.#durable, snapshot.index);",
    "",
  ],
  ["snapshot without its term", "raft.ts", "if (snapshot.term > this.#term)", "if (false)"],
  [
    "snapshot without its term, at a start",
    "raft.ts",
    "if (this.#log.isEmpty) this.#reachTerm(this.#log.last.term);",
    "",
  ],
  [
    "a leader that gets a snapshot stays the leader",
    "raft.ts",
    "else if (this.#leadership !== undefined)\n      this.#becomeFollower",
    "else if (false)\n      this.#becomeFollower",
  ],
  [
    "acceptances of a dropped log leave",
    "raft.ts",
    'if (!goesOn) this.#outbox.forgetHeld("append-entries-reply");',
    "",
  ],
  // Transfers of the leadership.
  [
    "transfer before the target has the whole log",
    "leader.ts",
    "if (this.#progress.get(this.#transfer.to)?.match !== this.#options.log.lastIndex) return;",
    "",
  ],
  [
    "campaign of a transfer ignored",
    "raft.ts",
    "if (this.#hearsLeader() && !message.isTransfer) return false;",
    "if (this.#hearsLeader()) return false;",
  ],
  [
    "pre-votes for a transfer",
    "raft.ts",
    'this.#campaign("the leader hands over", true);',
    "this.#preCampaign();",
  ],
  [
    "transfer never given up",
    "leader.ts",
    "++this.#transfer.ticks >= transferTicks",
    "++this.#transfer.ticks >= Infinity",
  ],
  [
    "proposals accepted during a transfer",
    "raft.ts",
    "      this.#leadership!.isTransferring\n",
    "      false\n",
  ],
  [
    "transfer to a learner",
    "leader.ts",
    "return this.#progress.has(id) && isVoter(this.#options.configuration(), id);",
    "return this.#progress.has(id);",
  ],
  [
    "a learner campaigns when asked",
    "raft.ts",
    "if (!isVoter(this.configuration, this.#options.id) || !this.#stalls.mayLead) return;",
    "if (!this.#stalls.mayLead) return;",
  ],
  ["transfer to a voter that is not the most advanced", "successor.ts", " || b.match - a.match", ""],
  ["transfer to a voter that abstains", "successor.ts", 'fitness !== "abstains"', "true"],
  ["a fit successor is not preferred", "successor.ts", "? 2 : 1", "? 1 : 1"],
  ["a fit successor is preferred although it lags", "successor.ts", " && match >= needs.index", ""],
  [
    "a slow disk hands over to an impaired voter",
    "raft.ts",
    "transferTo(undefined, true)",
    "transferTo(undefined)",
  ],
  [
    "transfer to a voter that does not answer",
    "leader.ts",
    "this.#mayLead(id) && isHeard)",
    "this.#mayLead(id) && (isHeard || true))",
  ],
  [
    "the target of a transfer is asked again and again",
    "leader.ts",
    "    this.#transfer.isAsked = true;\n",
    "",
  ],
  // Reports that a process has ended.
  [
    "the end of any process counts as the end of the leader",
    "raft.ts",
    'if (this.#role !== "follower" || this.#leader !== id) return;',
    'if (this.#role !== "follower") return;',
  ],
  [
    "a leader handles a report of its own end",
    "raft.ts",
    'if (this.#role !== "follower" || this.#leader !== id) return;',
    "if (this.#leader !== id) return;",
  ],
  [
    "a report that the leader has ended does not shorten the timeout",
    "raft.ts",
    "    this.#timer.shorten();\n",
    "",
  ],
  [
    "no node has priority when two campaign at once",
    "ballot.ts",
    "return isEqual && own.from > other.from;",
    "return isEqual && own.from === other.from;",
  ],
  [
    "the priority of a node never ends",
    "raft.ts",
    'this.#role === "pre-candidate" && this.#timer.elapsed < this.#options.heartbeatTicks;',
    'this.#role === "pre-candidate";',
  ],
  [
    "a report that the leader has ended delays a campaign",
    "election-timer.ts",
    "Math.min(this.#timeout, this.elapsed + this.#chance.int(1, leaderGoneTicksMax))",
    "this.elapsed + this.#chance.int(1, leaderGoneTicksMax)",
  ],
  [
    "a node believes that it hears a leader that has ended",
    "raft.ts",
    "    this.#leader = undefined;\n    this.#timer.shorten",
    "    this.#timer.shorten",
  ],
];

if (import.meta.main) {
  const chosen = mutations.filter(([name]) => name.includes(process.argv[2] ?? ""));
  if (chosen.length === 0)
    throw new Error(`No mutation has "${process.argv[2]}" in its name; to mutate a file, begin with src/`);
  const directory = mkdtempSync(join(tmpdir(), "kvraft-mutations-"));
  const parts = ["src/lib", "src/env", "src/raft", "test/unit/raft", "test/support"];
  for (const part of [...parts, "package.json", "tsconfig.json"])
    cpSync(part, join(directory, part), { recursive: true });
  symlinkSync(resolve("node_modules"), join(directory, "node_modules"));
  try {
    const alreadyRed = failing(directory);
    if (alreadyRed.length > 0)
      throw new Error(`Cannot judge the mutations: these tests fail without any: ${alreadyRed.join("; ")}`);
    for (const [name, file, from, to] of chosen) {
      const path = join(directory, "src/raft", file);
      writeFileSync(path, editedTexts({ edits: [{ file: path, from, to }] }).get(path));
      const red = failing(directory);
      cpSync(join("src/raft", file), path);
      if (red.length === 0) process.exitCode = 1;
      console.log(red.length === 0 ? `NOT NOTICED: ${name}` : `${name}: noticed by ${red[0]}`);
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Runs the tests until one fails, and returns the names of those that have failed. */
function failing(directory: string): string[] {
  // On a busy machine, Bun's default limit of 5 s fails a healthy test, which would count as a noticed mutation.
  const run = Bun.spawnSync([process.execPath, "test", "--bail", "--timeout=120000", "test/unit/raft/"], {
    cwd: directory,
    env: { RUNS: "0", ...process.env },
    timeout: 120_000,
  });
  if (run.exitCode === 0) return [];
  const lines = `${run.stdout}${run.stderr}`.split("\n");
  const red = lines.filter((line) => line.startsWith("(fail)")).map((line) => line.slice(7));
  return red.length > 0 ? red : ["the run itself"];
}
