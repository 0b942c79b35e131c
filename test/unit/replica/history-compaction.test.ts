import { expect, test } from "bun:test";
import type { History } from "../../../src/config/config.ts";
import { defaultHistory } from "../../../src/config/defaults.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import type { HeartbeatReply, NodeId } from "../../../src/raft/types.ts";
import { HistoryCompaction } from "../../../src/replica/history/history-compaction.ts";
import { decodeMessage, encodeMessage, raftMethods } from "../../../src/replica/peers/raft-messages.ts";
import { decodeCommand, encodeCommand, featureLevelCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import type { CompactCommand } from "../../../src/wire/commands/compact.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { Replica } from "../../support/state/replica.ts";

const minuteMs = 60_000;

/** A leader that applies each command at once. Lease time begins with the clock. */
class Leader {
  readonly replica = new Replica();
  readonly clock = new ManualClock();
  readonly compacted: number[] = [];
  readonly lines: string[] = [];
  seals = 0;
  readonly history: History;
  readonly compaction: HistoryCompaction;

  constructor(history: Partial<History>) {
    this.history = { ...defaultHistory, ...history };
    this.replica.apply(featureLevelCommand(2));
    const { machine } = this.replica;
    const leader = this;
    this.compaction = new HistoryCompaction({
      ...{ clock: this.clock, config: { history: this.history }, quota: {}, machine, raft: { term: 3 } },
      driver: {
        isReady: true,
        applied: { index: 7, term: 3 },
        applier: { sealUpTo: () => void this.seals++ },
        propose: (command) => {
          this.compacted.push((decodeCommand(command) as CompactCommand).revision);
          this.replica.apply(command);
          return { ok: true, index: 1, term: 3 };
        },
      },
      time: {
        get leaseMs() {
          return leader.clock.monotonicMs();
        },
        isRunning: true,
        prepare: () => true,
        nextStampMs: () => this.clock.monotonicMs(),
      },
      log: (_, line) => this.lines.push(line),
    });
  }

  get oldest(): number {
    return this.replica.machine.compactRevision;
  }

  /** Puts a value of this size once a second. */
  run(seconds: number, bytes = 10): void {
    for (let second = 0; second < seconds; second++) {
      this.clock.standStill(1000);
      const writer = new ByteWriter();
      const head = { ...nobody, timeMs: this.clock.monotonicMs(), session: undefined };
      encodeCommand(writer, { type: "put", ...head, key: toUtf8("a"), value: new Uint8Array(bytes) });
      this.replica.apply(writer.take());
      this.compaction.tick();
    }
  }
}

function replyWith(revisionInUse: number | undefined): HeartbeatReply {
  const [from, to] = ["1".repeat(16), "2".repeat(16)] as [NodeId, NodeId];
  const reply = { kind: "heartbeat-reply", from, to, term: 3, context: 0 } as const;
  return revisionInUse === undefined ? reply : { ...reply, revisionInUse };
}

test("the limit that keeps the least applies, but the last minute always stays", () => {
  // One put a second, so a revision is a second. A row of events begins at least once a minute.
  const limits: [Partial<History>, number, number][] = [
    [{}, 3600, 3661],
    [{ revisions: 0 }, 60, 121],
    [{ ageMs: 0 }, 60, 121],
    [{ bytes: 0 }, 60, 121],
    [{ revisions: 300 }, 300, 306],
    [{ ageMs: 10 * minuteMs }, 600, 661],
    [{ bytes: 35 * 200 }, 200, 261],
  ];
  for (const [history, least, most] of limits) {
    const leader = new Leader(history);
    leader.run(4500);
    const kept = leader.replica.machine.revision - leader.oldest;
    expect([history, kept >= least - 1, kept <= most + 5]).toEqual([history, true, true]);
    leader.replica.db.close();
  }
});

test("a database that rests ends up with no history", () => {
  const leader = new Leader({ ageMs: 2 * minuteMs });
  leader.run(100);
  leader.clock.standStill(3 * minuteMs);
  leader.compaction.tick();
  expect(leader.oldest).toBe(leader.replica.machine.revision);
  // The store must write the new floor, or it would never free the space.
  const { seals } = leader;
  for (let second = 0; second < 180; second++) {
    leader.clock.standStill(1000);
    leader.compaction.tick();
  }
  expect(leader.seals).toBe(seals + 1);
});

test("what clients are reading holds the compaction back for ten minutes, and for twice the bytes", () => {
  const leader = new Leader({ revisions: 0 });
  leader.run(100);
  const inUse = leader.replica.machine.revision;
  for (let minute = 0; minute < 9; minute++) {
    leader.compaction.inUse.note(inUse);
    leader.run(50);
  }
  expect(leader.oldest).toBe(inUse);
  for (let minute = 0; minute < 10; minute++) {
    leader.compaction.inUse.note(inUse);
    leader.run(50);
  }
  expect(leader.oldest).toBeGreaterThan(inUse);

  const full = new Leader({ bytes: 100_000 });
  full.run(10);
  const early = full.replica.machine.revision;
  full.compaction.inUse.note(early);
  full.run(50, 3000);
  full.compaction.inUse.note(early);
  full.run(20, 3000);
  full.compaction.inUse.note(early);
  full.run(50, 3000);
  expect(full.oldest).toBeGreaterThan(early);
});

test("an error of the store does not end the leader, and is logged once", () => {
  const leader = new Leader({ revisions: 0 });
  leader.run(100);
  leader.replica.db.close();
  for (let look = 0; look < 3; look++) {
    leader.clock.standStill(10_000);
    leader.compaction.tick();
  }
  expect(leader.lines).toEqual([
    "Old revisions are kept, because this node cannot find their age: " +
      "Cannot use the database: it was closed; open it again",
  ]);
});

test("a follower that has stopped does not hold the compaction back", () => {
  const leader = new Leader({ revisions: 0 });
  leader.run(50);
  leader.compaction.heard(replyWith(20));
  leader.run(50);
  expect(leader.oldest).toBeLessThanOrEqual(20);
  leader.run(150);
  expect(leader.oldest).toBeGreaterThan(100);
  leader.replica.db.close();
});

test("followers tell the leader what their clients are reading", () => {
  const leader = new Leader({ revisions: 0 });
  leader.run(50);
  for (let second = 0; second < 200; second++) {
    leader.compaction.heard(replyWith(20));
    leader.run(1);
  }
  expect(leader.oldest).toBe(20);
  leader.compaction.heard(replyWith(undefined));
  leader.run(6);
  expect(leader.oldest).toBeGreaterThan(100);

  leader.compaction.inUse.note(240);
  const reply = replyWith(undefined);
  leader.compaction.stamp(reply);
  const writer = new ByteWriter();
  encodeMessage(writer, reply);
  const reader = new ByteReader(writer.take());
  expect(decodeMessage(raftMethods["heartbeat-reply"], reader, reply.from, reply.to)).toEqual(replyWith(240));
});
