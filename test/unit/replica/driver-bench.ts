import { expect } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import type { Result } from "../../../src/kv/result.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import type { KvraftError } from "../../../src/lib/error.ts";
import { Raft } from "../../../src/raft/raft.ts";
import type { EntryId, NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { Persister } from "../../../src/raftlog/persister.ts";
import { Driver } from "../../../src/replica/driver.ts";
import { LogCompaction } from "../../../src/replica/log-compaction.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody, type SessionStamp } from "../../../src/wire/command-head.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";

export const ids = ["000000000000000a", "000000000000000b", "000000000000000c"] as NodeId[];
export const [own, peer] = ids as [NodeId, NodeId, NodeId];

/** Each look at this clock takes a millisecond, so work in one turn takes time. */
export class CostlyClock extends ManualClock {
  costMs = 0;
  #spentMs = 0;

  override monotonicMs(): number {
    this.#spentMs += this.costMs;
    return super.monotonicMs() + this.#spentMs;
  }
}

/** A driver with a real core, log, store and state machine. The test plays the peers and the disk. */
export class Bench {
  readonly clock = new CostlyClock();
  readonly disk: CrashDisk;
  readonly store: Store;
  readonly raft: Raft;
  readonly machine: StateMachine;
  /** Called when the driver has finished a turn. */
  iterationEnded = (): void => {};
  readonly driver: Driver;
  /** The callbacks that the driver has called, in order. */
  readonly events: string[] = [];
  readonly sent: RaftMessage[] = [];
  failure: KvraftError | undefined;
  /**
   * If this is set, the worker of the store finishes nothing until `releaseWorker`. It reports progress unless it
   * hangs.
   */
  isWorkerHeld = false;
  isWorkerHanging = false;
  readonly #workers: MemoryWorkers;
  readonly #heldWork: (() => void)[] = [];

  constructor(count: number, disk = new CrashDisk(), memtableBytesMax = 1 << 20) {
    this.disk = disk;
    const owner = { clusterId: "00000000000000c1", nodeId: own };
    const persister = Persister.open(disk, "log", owner, {}, () => {});
    const tables = new MemoryTables(disk);
    const workers = new MemoryWorkers({ disk, tables }, (run) => this.#workLater(run));
    this.#workers = workers;
    this.store = Store.open({ disk, tables, workers }, "store", {
      createIfMissing: true,
      memtableBytesMax,
      failed: (error) => {
        this.driver.stop();
        this.failure = error;
      },
    });
    const machine = new StateMachine(this.store, this.store.applied.index);
    this.machine = machine;
    const unchanged = { incoming: ids.slice(0, count), outgoing: [], learners: [] };
    this.raft = new Raft({
      id: own,
      configuration: unchanged,
      decodeConfiguration: () => unchanged,
      hardState: persister.readRaftState().hardState,
      log: persister,
      applied: this.store.applied.index,
      chance: new Prng(1),
      heartbeatTicks: 5,
      electionTicksMin: 30,
      electionTicksMax: 60,
      diskStallTicks: 500,
      appendBytesMax: 1 << 18,
      windowBytesMax: 1 << 22,
      uncommittedBytesMax: 1 << 26,
    });
    const { clock, raft, store } = this;
    this.driver = new Driver(
      {
        clock,
        raft,
        persister,
        machine,
        store,
        compaction: this.#compaction(persister),
        tickMs: 10,
        restTicks: 5,
        heartbeatMs: 50,
        unsealedBytesMax: 1 << 30,
        cannotAppend: () => false,
      },
      {
        send: (message) => this.sent.push(message) > 0,
        applied: () => {},
        lostLeadership: () => this.events.push("lost"),
        configured: () => {},
        snapshotOffered: () => {},
        iterationBegins: () => {},
        isDueWithin: () => false,
        messagesSent: () => {},
        iterationEnds: () => {},
        failed: (error) => {
          this.failure = error;
        },
      },
    );
    this.driver.serve(
      { applied: (id: EntryId, result: Result) => this.events.push(`applied ${id.index} ${result.status}`) },
      {
        woke: () => {},
        readable: (context) => this.events.push(`readable ${context}`),
        iterationBegins: () => {},
        iterationEnds: () => {
          this.events.push("turn");
          this.iterationEnded();
        },
      },
    );
  }

  #compaction(persister: Persister): LogCompaction {
    const { store } = this;
    const limits = { logTailEntries: 0, logTailBytes: 0 };
    return new LogCompaction({ persister, store, limits, heldIndex: () => Infinity });
  }

  /** Lets time pass. The disk finishes its writes unless `isHung` is set. */
  run(ms: number, isHung = false): void {
    for (let passed = 0; passed < ms; passed++) {
      this.clock.run(1);
      if (!isHung) this.disk.run();
      if (this.isWorkerHeld && !this.isWorkerHanging) this.#workers.seemToWork();
    }
  }

  /** Makes the node the leader of three, with the vote of one peer. */
  lead(): void {
    for (let passed = 0; !this.raft.isLeader && passed < 2000; passed++) {
      this.run(1);
      for (const message of this.sent.splice(0))
        if (message.kind === "request-vote" && message.to === peer)
          this.driver.step({
            kind: "request-vote-reply",
            from: peer,
            to: own,
            term: message.term,
            preVote: message.preVote,
            granted: true,
          });
    }
    expect(this.raft.isLeader).toBe(true);
  }

  /** The peer acknowledges all entries that it has got. */
  acknowledge(): void {
    for (const message of this.sent.splice(0)) {
      if (message.to !== peer) continue;
      const envelope = { from: peer, to: own, term: message.term };
      if (message.kind === "heartbeat")
        this.driver.step({ ...envelope, kind: "heartbeat-reply", context: message.context });
      if (message.kind !== "append-entries") continue;
      const index = message.prev.index + message.entries.length;
      const hint = { index, term: message.term };
      this.driver.step({ ...envelope, kind: "append-entries-reply", accepted: true, index, hint });
    }
  }

  releaseWorker(): void {
    this.isWorkerHeld = false;
    for (const run of this.#heldWork.splice(0)) this.clock.soon(run);
  }

  /** Runs each piece of work of the worker in a turn of its own. */
  #workLater(run: () => void): void {
    if (this.isWorkerHeld) this.#heldWork.push(run);
    else this.clock.soon(() => (this.isWorkerHeld ? void this.#heldWork.push(run) : run()));
  }

  take(): string[] {
    return this.events.splice(0).filter((event) => event !== "turn");
  }
}

export function put(key: string, bytes = 0, session?: SessionStamp): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, {
    type: "put",
    timeMs: 1,
    session,
    ...nobody,
    key: toUtf8(key),
    value: new Uint8Array(bytes),
  });
  return writer.take();
}

/** Returns a leader of three that serves requests. The worker of its store finishes nothing until it is released. */
export function leaderWithHeldWorker(memtableBytesMax: number): Bench {
  const bench = new Bench(3, new CrashDisk(), memtableBytesMax);
  bench.lead();
  bench.run(5);
  bench.acknowledge();
  bench.run(5);
  bench.take();
  bench.isWorkerHeld = true;
  return bench;
}
