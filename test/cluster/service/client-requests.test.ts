import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { plainResult } from "../../../src/kv/result.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ClientRequests } from "../../../src/protocols/native/client-requests.ts";
import type { ConnectionInfo } from "../../../src/protocols/native/connection-info.ts";
import { Forwarder } from "../../../src/protocols/native/forwarder.ts";
import { Replies } from "../../../src/protocols/native/replies.ts";
import type { Driver } from "../../../src/replica/driver.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { Listener } from "../../../src/rpc/listener.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { ActivityCounter } from "../../../src/service/activity/activity-counter.ts";
import { RequestMeter } from "../../../src/service/request-meter.ts";
import { RequestProcessor } from "../../../src/service/request-processor.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { type Status, statusOf } from "../../../src/wire/result-status.ts";
import { ManualClock, MemoryNet } from "../../support/simulated/memory-net.ts";
import { MapStore } from "../../support/state/map-store.ts";

/** The part of the driver that the service uses. It gives each proposal the next index, and decides nothing. */
class PlayedDriver implements Pick<Driver, "isReady" | "applied" | "propose" | "readIndex" | "schedule"> {
  isReady = true;
  proposed = 0;
  readonly applied = { index: 0, term: 0 };

  propose() {
    return { ok: true, index: ++this.proposed, term: 7 } as const;
  }

  /** The context of the last ReadIndex. */
  asked = 0;

  readIndex(context: number): boolean {
    this.asked = context;
    return true;
  }

  schedule(): void {}
}

/** The lease time in all these tests. */
const nowMs = 1_000_000;

class Scene {
  readonly clock = new ManualClock();
  readonly net = new MemoryNet(this.clock, new Prng(1), 1 << 16);
  readonly driver = new PlayedDriver();
  readonly replies = new Replies(
    new RequestMeter({
      activity: new ActivityCounter(this.clock, { withPrincipal: () => undefined }),
      protocols: ["native"],
      clock: this.clock,
      schedule() {},
      measured() {},
    }),
    { term: 7, revision: 0, leaseMs: nowMs, leaderAddress: "" },
    { mark: (connection) => connection.flush() },
  );
  readonly forwarder = new Forwarder({ leader: () => undefined, request: () => {} });
  readonly service = new RequestProcessor(
    {
      identity: {},
      quota: { isExceeded: false, problem: "" },
      space: { admit: () => "now" },
      clock: this.clock,
      machine: new StateMachine(new MapStore(), 0),
      driver: this.driver,
      config: { limits: { keyBytes: 10, valueBytes: 20, requestsInFlight: 100 } },
      expiry: { proposeIfDue() {}, commandProposed() {} },
      time: {
        leaseMs: 0,
        correctedIndex: 0,
        prepare: () => true,
        nextStampMs: () => nowMs,
        isAhead: (timeMs, byMs) => timeMs > nowMs + byMs,
      },
      levelRaiser: { refusalOf: (level) => ({ status: "ErrLevel", text: `it needs level ${level}` }) },
      freshness: { isStranded: false },
      servedRole: { role: "primary" },
      clusterSpace: { smallerVoters: { areNeeded: false, admitted() {} } },
      history: { inUse: { note: () => {} } },
    },
    this.forwarder,
    () => ({ ageMs: "unknown" }),
  );
  readonly requests = new ClientRequests({
    service: this.service,
    replies: this.replies,
    level: supportedLevel,
    isReady: () => this.driver.isReady,
    others: () => {},
  });
  readonly #end: ClientEnd;

  constructor() {
    const listener = new Listener<ConnectionInfo>(
      this,
      { host: "sim", port: 0, roles: ["client"] },
      {
        greet: (_, connection) => {
          connection.context = {
            purpose: "client",
            peer: undefined,
            bootId: "",
            level: supportedLevel,
            isDirty: false,
          };
          return { clusterId: noId, nodeId: noId, keyBytesMax: 0, valueBytesMax: 0, leader: "" };
        },
        frame: (connection, frame) => this.requests.handle(connection, frame),
        closed: () => {},
        log: () => {},
      },
    );
    const hello = makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client" });
    this.#end = new ClientEnd(this, { host: "sim", port: listener.port }, hello);
  }

  async run(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed++) {
      this.clock.run(1);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  get(key: string): { status: Status | undefined } {
    const reply: { status: Status | undefined } = { status: undefined };
    const encode = (body: Parameters<typeof encodeRequestHead>[0]) => {
      encodeRequestHead(body, 1000);
      body.u8(0);
      body.bytes(toUtf8(key));
    };
    void this.#end.call(method.get, encode, 5000).then((result) => {
      if (result.ok) reply.status = statusOf(result.body[0]!);
    });
    return reply;
  }

  put(key: string, value: string, bornMs?: number): { status: Status | undefined } {
    const reply: { status: Status | undefined } = { status: undefined };
    const session = bornMs === undefined ? undefined : { name: "s", sequence: 1, acknowledged: 0, bornMs };
    const encode = (body: Parameters<typeof encodeRequestHead>[0]) => {
      encodeRequestHead(body, 1000);
      const bytes = { key: toUtf8(key), value: toUtf8(value), ...nobody };
      encodeCommand(body, { type: "put", timeMs: 0, session, ...bytes });
    };
    void this.#end.call(method.put, encode, 5000).then((result) => {
      if (result.ok) reply.status = statusOf(result.body[0]!);
    });
    return reply;
  }
}

test("a request whose entry was replaced does not get the result of the new entry at that index", async () => {
  const scene = new Scene();
  const [first, second] = [scene.put("a", "1"), scene.put("b", "2")];
  await scene.run(20);
  expect(scene.driver.proposed).toBe(2);
  scene.service.writes.applied({ index: 1, term: 8 }, plainResult("OK", 1));
  scene.service.writes.applied({ index: 2, term: 7 }, plainResult("OK", 2));
  await scene.run(20);
  expect([first.status, second.status]).toEqual(["CommitTimeout", "OK"]);
});

test("reads that were refused when the leadership was lost do not count as waiting any more", async () => {
  const scene = new Scene();
  for (let round = 0; round < 3; round++) {
    // This is the highest allowed number. Some reads wait for the quorum already, and the others belong to this turn.
    const reads = Array.from({ length: 60 }, () => scene.get("a"));
    await scene.run(20);
    scene.service.iterationBegins();
    reads.push(...Array.from({ length: 40 }, () => scene.get("a")));
    await scene.run(20);
    const refused = scene.get("a");
    await scene.run(20);
    expect(refused.status).toBe("ErrBusy");
    scene.service.lostLeadership();
    await scene.run(20);
    expect(new Set(reads.map(({ status }) => status))).toEqual(new Set(["ErrWrongLeader"]));
  }
  const served = scene.get("a");
  await scene.run(20);
  scene.service.iterationBegins();
  scene.service.reads.readable(scene.driver.asked);
  await scene.run(20);
  expect(served.status).toBe("ErrNoKey");
});

test("reads are answered for a few milliseconds in each turn, and none is lost", async () => {
  const scene = new Scene();
  const { get } = StateMachine.prototype;
  const now = scene.clock.monotonicMs.bind(scene.clock);
  let spentMs = 0;
  scene.clock.monotonicMs = () => now() + spentMs;
  StateMachine.prototype.get = function (this: StateMachine, key) {
    spentMs += 0.25;
    return get.call(this, key);
  };
  try {
    const reads = Array.from({ length: 100 }, () => scene.get("a"));
    await scene.run(20);
    scene.service.iterationBegins();
    scene.service.reads.readable(scene.driver.asked);
    expect(scene.service.reads.ready.count).toBe(84);
    expect(spentMs).toBeLessThan(6);
    let turns = 0;
    for (; scene.service.reads.ready.count > 0; turns++) scene.service.iterationBegins();
    expect(turns).toBe(6);
    await scene.run(20);
    expect(new Set(reads.map(({ status }) => status))).toEqual(new Set(["ErrNoKey"]));
    // Their places are free again, also when the leadership is lost in the middle of a batch.
    const more = Array.from({ length: 100 }, () => scene.get("a"));
    await scene.run(20);
    scene.service.iterationBegins();
    scene.service.reads.readable(scene.driver.asked);
    scene.service.lostLeadership();
    await scene.run(20);
    expect(more.filter(({ status }) => status === "ErrNoKey")).toHaveLength(16);
    expect(more.filter(({ status }) => status === "ErrWrongLeader")).toHaveLength(84);
    expect(scene.service.reads.ready.count).toBe(0);
  } finally {
    StateMachine.prototype.get = get;
  }
});

test("a command above a limit is refused before it is proposed", async () => {
  const scene = new Scene();
  const replies = [
    scene.put("x".repeat(11), "1"),
    scene.put("a", "v".repeat(21)),
    scene.put("a", "1", nowMs + 61_000),
  ];
  await scene.run(20);
  expect(replies.map((reply) => reply.status)).toEqual(["ErrTooLarge", "ErrTooLarge", "ErrSessionEnded"]);
  expect(scene.driver.proposed).toBe(0);
  const inTime = scene.put("x".repeat(10), "v".repeat(20), nowMs + 50_000);
  await scene.run(20);
  scene.service.writes.applied({ index: 1, term: 7 }, plainResult("OK", 1));
  await scene.run(20);
  expect(inTime.status).toBe("OK");
});

test("a refusal by apply reaches the client as a refusal, and not as an unknown outcome", async () => {
  const scene = new Scene();
  const reply = scene.put("a", "1", nowMs);
  await scene.run(20);
  scene.service.writes.applied({ index: 1, term: 7 }, plainResult("ErrOutOfOrder", 0));
  await scene.run(20);
  expect(reply.status).toBe("ErrOutOfOrder");
});
