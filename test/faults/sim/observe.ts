import type { Result } from "../../../src/kv/result.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { Forwarder } from "../../../src/protocols/native/forwarder.ts";
import { Raft } from "../../../src/raft/raft.ts";
import type {
  Configuration,
  Entry,
  EntryId,
  NodeId,
  RaftMessage,
  ReadIndexState,
  Write,
} from "../../../src/raft/types.ts";
import { Persister } from "../../../src/raftlog/persister.ts";
import { Applier } from "../../../src/replica/applier.ts";
import { Quota } from "../../../src/replica/space/quota.ts";
import { Node } from "../../../src/server/node.ts";
import type { IndexRead, Read } from "../../../src/service/caller.ts";
import { ReadProcessor } from "../../../src/service/read-processor.ts";
import { SpaceAdmission } from "../../../src/service/space-admission.ts";
import { EventPages } from "../../../src/service/watch/event-pages.ts";
import { describeMessage } from "../../unit/raft/describe.ts";
import "./applier-checker.ts";
import "./failover-checker.ts";
import { wrap } from "./wrap.ts";

/** Watches the cores and the state machines of a run from outside. An error that an observer throws ends the run. */
export interface Observer {
  /** Returns until when the command of this entry shall work, or undefined for an ordinary one. */
  endOfLongCommand?(index: number): number | undefined;
  /** Spends a slice of time, and returns whether more work is left. */
  worksUntil?(untilMs: number): boolean;
  /**
   * Whether the code that runs now belongs to a machine that is not watched, such as a copy or a server of another
   * cluster.
   */
  isAside(): boolean;
  /** Called before the first call into a core. */
  born(raft: Raft): void;
  /** Called before a tick. */
  ticked(raft: Raft): void;
  /** Called when a node wakes that has skipped ticks. */
  rested?(raft: Raft): void;
  /** Called before the core gets a message. */
  heard(raft: Raft, message: RaftMessage): void;
  /** Called before the core learns that its write is durable. */
  writeEnded(raft: Raft): void;
  /** Called after a call into the core that may have changed its state. */
  stepped(raft: Raft): void;
  /** Called when the core has taken this command into its log. */
  proposed(raft: Raft, command: Bytes): void;
  /** Called when these messages leave the core. */
  sent(raft: Raft, messages: readonly RaftMessage[]): void;
  /** Called when this write leaves the core. */
  writeBegan(raft: Raft, write: Write): void;
  /** Called before a read begins. */
  readAsked(raft: Raft, context: number): void;
  /** Called when these reads may be answered. */
  readsConfirmed(raft: Raft, reads: readonly ReadIndexState[]): void;
  /** Called when these entries leave the core, to be applied. */
  committed(raft: Raft, entries: readonly Entry[]): void;
  /** Called before the core learns that the process of its leader has ended. */
  toldGone(raft: Raft, id: NodeId): void;
  /** Called before the core learns that the process of this node no longer counts. */
  forgot(raft: Raft, id: NodeId): void;
  /** Called before the core learns that a snapshot was installed. */
  restored(raft: Raft, snapshot: EntryId, configuration: Configuration): void;
  /** Called when a node stops applying entries, because a state that it has fetched is about to replace its own state. */
  installBegan(): void;
  /** Called when a member refuses or delays requests for lack of disk space. */
  lackedSpace?(text: string): void;
  /** Called when a state machine has loaded its state from the store: the state after entry `index`. */
  tookUp(machine: StateMachine, index: number): void;
  /** Called after a log was checked for removable files. `firstIndexBefore` is the start of the log before that. */
  compacted(log: Persister, upTo: number, firstIndexBefore: number): void;
  /**
   * Called when a member passes a client's request on to the leader. `isAgain` says that another member had already
   * passed it on.
   */
  forwarded(isAgain: boolean): void;
  /** Called when a member asks the leader which entry its reads must see. */
  indexAsked(): void;
  /** Called when a node gets this question. It answers by `read.index`. */
  indexWanted(read: IndexRead): void;
  /** Called when a state machine has applied an entry that is not a command. */
  passed(machine: StateMachine, index: number): void;
  /** Called when a state machine has applied a command with this result. */
  applied(machine: StateMachine, index: number, data: Bytes, revisionBefore: number, result: Result): void;
}

const { propose, readIndex: askIndex } = Forwarder.prototype;
const { read: readKey } = ReadProcessor.prototype;

ReadProcessor.prototype.read = function (this: ReadProcessor, read: Read): void {
  if (read.type === "index") observer()?.indexWanted(read);
  readKey.call(this, read);
};

Forwarder.prototype.propose = function (this: Forwarder, ...given: Parameters<typeof propose>): void {
  const [caller] = given;
  // A paced write wraps its caller, and its lane knows whether a member has sent it.
  const isAgain = caller.lane?.isOfMember ?? caller.isForwarded === true;
  if (caller.mayForward && this.knowsLeader) observer()?.forwarded(isAgain);
  propose.apply(this, given);
};

Forwarder.prototype.readIndex = function (this: Forwarder, ...given: Parameters<typeof askIndex>): void {
  observer()?.indexAsked();
  askIndex.apply(this, given);
};

let watcher: Observer | undefined;

/** Sets the observer. Only one simulation can run at a time. */
export function observe(by: Observer | undefined): void {
  watcher = by;
}

/** Returns the observer of the code that runs now. */
function observer(): Observer | undefined {
  return watcher?.isAside() === true ? undefined : watcher;
}

const known = new WeakSet<Raft>();

function meet(raft: Raft): Observer | undefined {
  const by = observer();
  if (by === undefined || known.has(raft)) return by;
  known.add(raft);
  by.born(raft);
  return by;
}

// A server creates its nodes deep inside, so the methods of their classes are wrapped here, once for this process. The
// production code has no hook for this.

const { tick, overslept, step, propose: start, readIndex, wrote } = Raft.prototype;
const { changeConfiguration, transferLeadership, reportGone, installSnapshot, forget } = Raft.prototype;
const { takeMessages, takeWrite, takeCommitted, takeReads } = Raft.prototype;

Raft.prototype.tick = function (this: Raft): void {
  meet(this)?.ticked(this);
  tick.call(this);
  observer()?.stepped(this);
};

Raft.prototype.overslept = function (this: Raft, ticks: number): void {
  meet(this);
  overslept.call(this, ticks);
  observer()?.stepped(this);
};

Raft.prototype.step = function (this: Raft, message: RaftMessage): string | undefined {
  const by = meet(this);
  by?.heard(this, message);
  const problem = step.call(this, message);
  if (problem !== undefined && by !== undefined)
    assert(false, `what members send each other is never refused: ${describeMessage(message)}: ${problem}`);
  observer()?.stepped(this);
  return problem;
};

Raft.prototype.propose = function (this: Raft, command: Bytes, mayUseReserve?: boolean) {
  meet(this);
  const result = start.call(this, command, mayUseReserve);
  if (result.ok) observer()?.proposed(this, command);
  observer()?.stepped(this);
  return result;
};

Raft.prototype.changeConfiguration = function (this: Raft, data: Bytes) {
  meet(this);
  const result = changeConfiguration.call(this, data);
  observer()?.stepped(this);
  return result;
};

Raft.prototype.transferLeadership = function (this: Raft, to?: NodeId) {
  meet(this);
  const result = transferLeadership.call(this, to);
  observer()?.stepped(this);
  return result;
};

Raft.prototype.reportGone = function (this: Raft, id: NodeId): void {
  meet(this)?.toldGone(this, id);
  reportGone.call(this, id);
  observer()?.stepped(this);
};

Raft.prototype.forget = function (this: Raft, id: NodeId): void {
  meet(this)?.forgot(this, id);
  forget.call(this, id);
  observer()?.stepped(this);
};

Raft.prototype.installSnapshot = function (
  this: Raft,
  snapshot: EntryId,
  configuration: Configuration,
): void {
  meet(this)?.restored(this, snapshot, configuration);
  installSnapshot.call(this, snapshot, configuration);
  observer()?.stepped(this);
};

Raft.prototype.wrote = function (this: Raft, id: number): void {
  observer()?.writeEnded(this);
  wrote.call(this, id);
  observer()?.stepped(this);
};

Raft.prototype.takeMessages = function (this: Raft): readonly RaftMessage[] {
  meet(this);
  const messages = takeMessages.call(this);
  if (messages.length > 0) observer()?.sent(this, messages);
  return messages;
};

Raft.prototype.takeWrite = function (this: Raft): Write | undefined {
  const write = takeWrite.call(this);
  if (write !== undefined) observer()?.writeBegan(this, write);
  return write;
};

Raft.prototype.takeCommitted = function (this: Raft, bytesMax: number): readonly Entry[] {
  const entries = takeCommitted.call(this, bytesMax);
  if (entries.length > 0) observer()?.committed(this, entries);
  return entries;
};

Raft.prototype.readIndex = function (this: Raft, context: number) {
  observer()?.readAsked(this, context);
  return readIndex.call(this, context);
};

Raft.prototype.takeReads = function (this: Raft): readonly ReadIndexState[] {
  const reads = takeReads.call(this);
  if (reads.length > 0) observer()?.readsConfirmed(this, reads);
  return reads;
};

const { applyCommand, continueCommand, applyConfiguration, applyNoop, writePage } = StateMachine.prototype;

/** Pages are small, so that most reads of a range have several. A page may always have less than the client wants. */
const pageBytes = 120;

StateMachine.prototype.writePage = function (this: StateMachine, output, read, limits, leaseMs): void {
  const isSmall = watcher !== undefined && limits.bytesMax !== Number.POSITIVE_INFINITY;
  writePage.call(this, output, read, isSmall ? { ...limits, bytesMax: pageBytes } : limits, leaseMs);
};

const nextEvents = EventPages.prototype.next;

/** Pages of events are even smaller, so that a transaction needs several. */
EventPages.prototype.next = function (this: EventPages, reader, events, upTo, bytes) {
  return nextEvents.call(this, reader, events, upTo, watcher === undefined ? bytes : pageBytes / 2);
};

wrap(Node, "woke", function (this: Node, woke): void {
  observer()?.rested?.(this.replica.raft);
  woke.call(this);
});

wrap(SpaceAdmission, "problemOf", function (problemOf, command, bytes) {
  const problem = problemOf.call(this, command, bytes);
  if (problem !== undefined) observer()?.lackedSpace?.(problem.text);
  return problem;
});

wrap(Quota, "tick", function (this: Quota, tick): void {
  tick.call(this);
  if (this.isExceeded) observer()?.lackedSpace?.(this.problem);
});

wrap(Applier, "beginInstall", function (beginInstall, index: number): boolean {
  const begins = beginInstall.call(this, index);
  if (begins) observer()?.installBegan();
  return begins;
});

const takeUp = StateMachine.prototype.reload;

StateMachine.prototype.reload = function (this: StateMachine, index: number): void {
  takeUp.call(this, index);
  observer()?.tookUp(this, index);
};

StateMachine.prototype.applyConfiguration = function (this: StateMachine, index: number, data: Bytes): void {
  applyConfiguration.call(this, index, data);
  observer()?.passed(this, index);
};

StateMachine.prototype.applyNoop = function (this: StateMachine, index: number): void {
  applyNoop.call(this, index);
  observer()?.passed(this, index);
};

const { compact } = Persister.prototype;

Persister.prototype.compact = function (this: Persister, keep): boolean {
  const before = this.firstIndex;
  const isMore = compact.call(this, keep);
  observer()?.compacted(this, keep.upTo, before);
  return isMore;
};

/** Commands that are made to take many turns before they begin. */
const lengthened = new WeakMap<StateMachine, { index: number; data: Bytes; untilMs: number }>();
/** The long command that a state machine has begun, and the revision before it. */
const begun = new WeakMap<StateMachine, { index: number; data: Bytes; before: number }>();

StateMachine.prototype.applyCommand = function (
  this: StateMachine,
  index: number,
  data: Bytes,
): Result | undefined {
  const untilMs = observer()?.endOfLongCommand?.(index);
  lengthened.delete(this);
  if (untilMs === undefined) return applyNow.call(this, index, data);
  lengthened.set(this, { index, data, untilMs });
  return undefined;
};

function applyNow(this: StateMachine, index: number, data: Bytes): Result | undefined {
  const before = this.revision;
  const result = applyCommand.call(this, index, data);
  if (result === undefined) begun.set(this, { index, data, before });
  else observer()?.applied(this, index, data, before, result);
  return result;
}

StateMachine.prototype.continueCommand = function (this: StateMachine): Result | undefined {
  const long = lengthened.get(this);
  if (long !== undefined) {
    if (observer()?.worksUntil?.(long.untilMs)) return undefined;
    lengthened.delete(this);
    return applyNow.call(this, long.index, long.data);
  }
  const { index, data, before } = begun.get(this)!;
  const result = continueCommand.call(this);
  if (result !== undefined) observer()?.applied(this, index, data, before, result);
  return result;
};
