import { assert } from "../../../src/lib/assert.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { Raft } from "../../../src/raft/raft.ts";
import type { RaftOptions } from "../../../src/raft/raft-options.ts";
import type {
  Configuration,
  Entry,
  HardState,
  Index,
  NodeId,
  RaftMessage,
  Randomness,
  ReadIndexState,
  Write,
} from "../../../src/raft/types.ts";
import { ClusterChecker } from "./cluster-checker.ts";
import { configurationOf, decodeConfiguration, encodeConfiguration } from "./configuration-text.ts";
import { describeEntry, describeId, describeRead, describeWrite } from "./describe.ts";
import { MemoryLog } from "./memory-log.ts";

/** One node. After a crash the content of its disk remains, but `raft` and the write in flight are lost. */
export interface Node {
  readonly id: NodeId;
  disk: MemoryLog;
  hardState: HardState;
  /** Undefined while the node is down. */
  raft: Raft | undefined;
  /** The write in flight. */
  write: Write | undefined;
  /** The entries that the state machine contains, in order. They came from the log or from a snapshot. */
  applied: Entry[];
  /**
   * The configuration before the first entry. A node that joins later knows no members until it gets a snapshot or a
   * log.
   */
  founding: Configuration;
  reads: ReadIndexState[];
  /** Whether the core was offered a snapshot that the node has not begun to fetch. */
  isOffered: boolean;
  /** The entries of a snapshot that was fetched from another node and is not on disk yet. */
  fetched: readonly Entry[] | undefined;
  /** Whether the snapshot is on disk as the new state, while the core does not know it yet. */
  isSwapped: boolean;
  /**
   * The last entry of the snapshot with which the state began. A crash never takes the state back behind this entry.
   */
  restored: Index;
}

export type Tuning = Partial<
  Pick<
    RaftOptions,
    | "heartbeatTicks"
    | "electionTicksMin"
    | "electionTicksMax"
    | "diskStallTicks"
    | "appendBytesMax"
    | "windowBytesMax"
    | "uncommittedBytesMax"
    | "fitnessOf"
  >
>;

export interface ClusterOptions {
  readonly tuning?: Tuning;
  /**
   * The source of a node's random election timeouts. By default n1 has the shortest timeout, n2 the next one, and so
   * on.
   */
  readonly chance?: (id: NodeId) => Randomness;
  /** Whether the test itself sends the messages of some nodes. These messages need not match the disks of the nodes. */
  readonly isManual?: boolean;
  /** Whether a node may refuse messages. Needed by tests that corrupt the state of a node. */
  readonly mayRefuse?: boolean;
  /** Called with one line for each event that is not a message. */
  readonly onEvent?: (line: () => string) => void;
  /** Called with each message that leaves a node. */
  readonly onMessage?: (message: RaftMessage) => void;
}

/** The content of a node's disk at its first start. */
export interface Beginning {
  readonly entries?: readonly Entry[];
  readonly hardState?: HardState;
}

const tuningDefault = {
  heartbeatTicks: 2,
  electionTicksMin: 10,
  electionTicksMax: 20,
  diskStallTicks: 60,
  appendBytesMax: 64,
  windowBytesMax: 256,
  uncommittedBytesMax: 1024,
};

/**
 * A cluster in memory. Its messages wait until the test delivers them, and its writes take until the test finishes
 * them. In all other respects it does what a real host does: after each call it takes the output of the core and starts
 * the next write. The checker runs after every step.
 */
export class Cluster {
  readonly nodes = new Map<NodeId, Node>();
  /** The messages that are neither delivered nor lost, oldest first. */
  network: RaftMessage[] = [];
  readonly checker: ClusterChecker;
  readonly #options: ClusterOptions;
  /** The broken links, as `from→to`. They lose every message. */
  readonly #cut = new Set<string>();

  constructor(
    count: number,
    options: ClusterOptions = {},
    beginnings: ReadonlyMap<NodeId, Beginning> = new Map(),
  ) {
    this.#options = options;
    this.checker = new ClusterChecker(this.nodes, options.isManual !== true);
    const ids = Array.from({ length: count }, (_, place) => nodeId(place + 1));
    const founding = { incoming: ids, outgoing: [], learners: [] };
    for (const id of ids) this.#create(id, founding, beginnings.get(id));
    for (const id of ids) this.restart(id);
  }

  #create(id: NodeId, founding: Configuration, beginning?: Beginning): void {
    assert(!this.nodes.has(id), `${id} is a new node`);
    const { entries = [], hardState } = beginning ?? {};
    this.nodes.set(id, {
      id,
      disk: new MemoryLog(entries),
      hardState: hardState ?? { term: entries.at(-1)?.term ?? 0, vote: undefined, commit: 0 },
      raft: undefined,
      write: undefined,
      applied: [],
      founding,
      reads: [],
      isOffered: false,
      fetched: undefined,
      isSwapped: false,
      restored: 0,
    });
  }

  /** Starts a node with an empty disk, which is not a member yet. */
  join(id: NodeId): void {
    this.#create(id, configurationOf(""));
    this.restart(id);
  }

  get ids(): NodeId[] {
    return [...this.nodes.keys()];
  }

  node(id: NodeId): Node {
    const node = this.nodes.get(id);
    assert(node !== undefined, `the cluster has a node ${id}`);
    return node;
  }

  /** Returns the core of a node that is up. */
  raft(id: NodeId): Raft {
    const { raft } = this.node(id);
    assert(raft !== undefined, `${id} is up`);
    return raft;
  }

  /** Calls the core of a node, and then does what a host does after each call. */
  run<T>(id: NodeId, call: (raft: Raft) => T): T {
    const result = call(this.raft(id));
    this.#drain(this.node(id));
    return result;
  }

  tick(id: NodeId, count = 1): void {
    for (let i = 0; i < count; i++) this.run(id, (raft) => raft.tick());
  }

  /** Proposes a command. Delivers no message and finishes no write. */
  propose(id: NodeId, text: string): ReturnType<Raft["propose"]> {
    const result = this.run(id, (raft) => raft.propose(toUtf8(text)));
    return result;
  }

  /** Proposes a configuration, written as in configuration-text.ts. */
  change(id: NodeId, text: string): ReturnType<Raft["changeConfiguration"]> {
    return this.run(id, (raft) => raft.changeConfiguration(encodeConfiguration(text)));
  }

  /** Fetches the state of the node `source` for the node `id`. Returns false when that state is not newer. */
  fetch(id: NodeId, source: NodeId): boolean {
    const node = this.node(id);
    const { applied } = this.node(source);
    if (node.isSwapped || applied.length <= node.applied.length) return false;
    node.fetched = [...applied];
    node.isOffered = false;
    return true;
  }

  /** Puts the fetched state on the disk of the node. Returns false when the node's own state is as new by now. */
  swap(id: NodeId): boolean {
    const node = this.node(id);
    const { fetched } = node;
    node.fetched = undefined;
    if (fetched === undefined || fetched.length <= node.applied.length) return false;
    node.applied = [...fetched];
    node.founding = this.node(nodeId(1)).founding;
    node.restored = node.applied.length;
    node.isSwapped = true;
    this.#event(() => `${id} has the state up to ${describeId(node.applied.at(-1)!)} on its disk`);
    return true;
  }

  /** Tells the core about the new state. */
  restore(id: NodeId): void {
    const node = this.node(id);
    assert(node.isSwapped, "the state was swapped first");
    node.isSwapped = false;
    const { index, term } = node.applied.at(-1)!;
    this.run(id, (raft) => raft.installSnapshot({ index, term }, configurationAfter(node)));
  }

  /** Asks for a read. The checker remembers what the read must see. */
  readIndex(id: NodeId, context: number): boolean {
    this.checker.readAsked(id, context);
    return this.run(id, (raft) => raft.readIndex(context)).ok;
  }

  /** Whether the message would arrive now. */
  isConnected(message: RaftMessage): boolean {
    const receiver = this.nodes.get(message.to)?.raft;
    return !this.#cut.has(`${message.from}→${message.to}`) && receiver !== undefined;
  }

  /**
   * Takes a message out of the network and delivers it, if the link and the receiver are up. Returns whether it was
   * delivered.
   */
  deliver(message: RaftMessage): boolean {
    const at = this.network.indexOf(message);
    if (at >= 0) this.network.splice(at, 1);
    if (!this.isConnected(message)) return false;
    const problem = this.run(message.to, (raft) => raft.step(message))?.message;
    if (problem !== undefined) this.#event(() => `${message.to} refuses it: ${problem}`);
    assert(
      problem === undefined || this.#options.mayRefuse === true,
      `members understand each other: ${problem}`,
    );
    return true;
  }

  /** Finishes the write in flight, and tells the core. Returns false when there is none. */
  finishWrite(id: NodeId): boolean {
    const node = this.node(id);
    if (node.write === undefined) return false;
    const { id: writeId } = node.write;
    this.#storeWrite(node);
    this.#event(() => `${id} wrote ${writeId}`);
    this.run(id, (raft) => raft.wrote(writeId));
    return true;
  }

  /** Ends the process of a node. The write in flight is either lost, or on disk although the core never heard of it. */
  crash(id: NodeId, write: "lost" | "kept" = "lost"): void {
    const node = this.node(id);
    if (node.write !== undefined && write === "kept") this.#storeWrite(node);
    node.write = undefined;
    node.raft = undefined;
    node.isOffered = false;
    node.fetched = undefined;
    node.isSwapped = false;
    this.checker.crashed(id);
  }

  /**
   * Starts a node from its disk. Its state machine contains the first `applied` entries. If this is more than the log
   * holds, the state came from a snapshot and the log did not follow in time, so the log now begins anew.
   */
  restart(id: NodeId, applied = this.node(id).applied.length): void {
    const node = this.node(id);
    assert(node.raft === undefined, `${id} is down`);
    const { chance, tuning } = this.#options;
    const place = this.ids.indexOf(id);
    assert(applied <= node.applied.length, `${id} has applied as much`);
    node.applied.length = applied;
    node.reads = [];
    const last = node.applied.at(-1) ?? { index: 0, term: 0 };
    if (node.disk.term(last.index) !== last.term) {
      assert(applied === node.restored, "only a snapshot gets ahead of the log");
      node.disk.startAfter({ index: last.index, term: last.term });
    }
    node.raft = new Raft({
      ...tuningDefault,
      ...tuning,
      id,
      configuration: configurationAfter(node),
      decodeConfiguration,
      hardState: node.hardState,
      log: node.disk,
      applied,
      chance: chance?.(id) ?? { int: (min, max) => Math.min(max, min + 2 * place) },
      trace: (line) => this.#event(() => line),
    });
    this.#drain(node);
  }

  cut(from: NodeId, to: NodeId): void {
    this.#cut.add(`${from}→${to}`);
  }

  /** Cuts the links between nodes of different groups. A node that is in no group is alone. */
  partition(groups: readonly (readonly NodeId[])[]): void {
    this.heal();
    for (const from of this.ids)
      for (const to of this.ids)
        if (from !== to && !groups.some((group) => group.includes(from) && group.includes(to)))
          this.cut(from, to);
  }

  heal(): void {
    this.#cut.clear();
  }

  /**
   * Delivers messages and finishes writes until nothing is left to do. The writes of the nodes in `slow` stay in
   * flight. Returns the number of deliveries.
   */
  stabilize(slow: readonly NodeId[] = []): number {
    let steps = 0;
    for (let isBusy = true; isBusy;) {
      isBusy = false;
      for (const message of [...this.network]) {
        assert(steps++ < 20_000, "the cluster comes to rest");
        this.deliver(message);
        isBusy = true;
      }
      for (const id of this.ids) if (!slow.includes(id) && this.finishWrite(id)) isBusy = true;
    }
    return steps;
  }

  /** Makes a node the leader: its election timeout passes, and then all messages are delivered. */
  elect(id: NodeId): void {
    for (let ticks = 0; this.raft(id).getState().role === "follower"; ticks++) {
      assert(ticks < 1000, "an election timeout comes");
      this.tick(id);
    }
    this.stabilize();
    assert(this.raft(id).isLeader, `${id} was elected`);
  }

  /** Advances all running nodes by one tick, delivers all messages and finishes all writes. */
  round(): void {
    for (const node of this.nodes.values()) if (node.raft !== undefined) this.tick(node.id);
    this.stabilize();
  }

  #storeWrite(node: Node): void {
    const { write } = node;
    assert(write !== undefined, "a write is in flight");
    if (write.hardState !== undefined) node.hardState = write.hardState;
    if (write.start !== undefined) node.disk.startAfter(write.start);
    node.disk.append(write.entries);
    node.write = undefined;
    this.checker.stored(node);
  }

  #drain(node: Node): void {
    const { raft } = node;
    assert(raft !== undefined, "only a node that is up is driven");
    for (const message of raft.takeMessages()) {
      this.checker.sent(node, message);
      this.#options.onMessage?.(message);
      this.network.push(message);
    }
    this.checker.stepped(node);
    const offer = raft.takeSnapshotOffer();
    if (offer !== undefined) {
      node.isOffered = true;
      this.#event(() => `${node.id} is offered a snapshot by ${offer}`);
    }
    if (!node.isSwapped) this.#apply(node, raft);
    for (const read of raft.takeReads()) {
      node.reads.push(read);
      this.checker.readConfirmed(node.id, read);
      this.#event(() => `${node.id} may answer ${describeRead(read)}`);
    }
    if (node.write === undefined) {
      node.write = raft.takeWrite();
      const { write } = node;
      if (write !== undefined) this.#event(() => `${node.id} begins ${describeWrite(write)}`);
    }
    this.checker.stepped(node);
  }

  #apply(node: Node, raft: Raft): void {
    for (;;) {
      const entries = raft.takeCommitted(64);
      if (entries.length === 0) return;
      for (const entry of entries) {
        node.applied.push(entry);
        this.checker.applied(node, entry);
        this.#event(() => `${node.id} applies ${describeEntry(entry)}`);
      }
    }
  }

  #event(line: () => string): void {
    this.#options.onEvent?.(line);
  }
}

/** Returns the configuration in force after the last applied entry. */
function configurationAfter({ applied, founding }: Node): Configuration {
  const last = applied.findLast(({ kind }) => kind === "config");
  return last === undefined ? founding : decodeConfiguration(last.data);
}

/** Returns the id of the node with this number. The first one is 1. */
export function nodeId(place: number): NodeId {
  return `n${place}` as NodeId;
}

/** Returns a log of commands with the given terms. */
export function logOf(...terms: number[]): Entry[] {
  return terms.map((term, at) => ({ index: at + 1, term, kind: "command", data: toUtf8(`c${at + 1}`) }));
}

/** Returns the terms of all entries in a node's log, for comparison with the arguments of `logOf`. */
export function termsOf(raft: Raft): number[] {
  return entriesOf(raft).map((entry) => entry.term);
}

/** Returns all entries of a node's log, those on disk and those in memory. */
export function entriesOf(raft: Raft): Entry[] {
  const { firstIndex, last } = raft.getState();
  const entries: Entry[] = [];
  while (firstIndex + entries.length <= last.index)
    entries.push(...raft.entries(firstIndex + entries.length, 1 << 20));
  return entries;
}
