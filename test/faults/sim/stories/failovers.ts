import { defaultTimings } from "../../../../src/config/defaults.ts";
import { assert } from "../../../../src/lib/assert.ts";
import { minClusterLevel } from "../../../../src/wire/feature-level.ts";
import { GrpcConnection } from "../grpc-connection.ts";
import type { Scene } from "../scene.ts";
import { etcdPort } from "../sim-etcd-client.ts";
import { sendPut } from "../sim-http-client.ts";
import type { SimMachine } from "../sim-machine.ts";
import { SimProcess } from "../sim-process.ts";
import { calmWeather, machines, type Story, smallLimits } from "../story.ts";

/** The logs stay long, because a snapshot may hide the outcome of a write. */
const world = { etcdClients: 1, limits: { ...smallLimits, logTailEntries: 100_000 } };

/** A client of etcd's API that stays with one member, never repeats a call, and expects no error. */
class PatientClient {
  openCalls = 0;
  longestMs = 0;
  readonly #scene: Scene;
  readonly #process: SimProcess;
  readonly #connection: GrpcConnection;
  #number = 0;

  constructor(scene: Scene, name: string, { host }: SimMachine) {
    const { timeline, net } = scene.world;
    this.#scene = scene;
    this.#process = new SimProcess(timeline, { name });
    const env = { clock: this.#process, net: net.of(this.#process, name) };
    this.#connection = new GrpcConnection(env, { host, port: etcdPort }, 1_000_000);
  }

  /** Begins a put of a new value. `done` gets its revision. */
  put(done = (_: number): void => {}): void {
    const { timeline, history } = this.#scene.world;
    const { name } = this.#process;
    const put = { operation: "put", key: `k${name}`, value: `${name}.${++this.#number}` };
    const start = timeline.stamp();
    const operation = { ...put, client: name, start, end: timeline.stamp(), outcome: "unknown" };
    history.push(operation);
    this.#call("Put", put, (revision) => {
      Object.assign(operation, { end: timeline.stamp(), outcome: "ok" });
      done(revision);
    });
  }

  get(): void {
    this.#call("Range", { key: "k1" }, () => {});
  }

  awaitAnswers(msMax = 5000): void {
    this.#scene.until("each call succeeds", () => this.openCalls === 0, msMax);
  }

  #call(method: string, request: object, done: (revision: number) => void): void {
    const beganMs = this.#process.nowMs;
    this.openCalls++;
    const call = this.#connection.open(method, ({ header }) => {
      this.openCalls--;
      this.longestMs = Math.max(this.longestMs, this.#process.nowMs - beganMs);
      done(Number(header.revision));
    });
    call.send(request, true);
  }
}

function callFor(scene: Scene, clients: readonly PatientClient[], ms: number): void {
  for (let passedMs = 0; passedMs < ms; passedMs += 1 + passedMs / 4) {
    for (const client of clients) {
      client.put();
      client.get();
    }
    scene.wait(1 + passedMs / 4);
  }
}

export const unnoticedFailovers: Story = {
  title: "calls without a session succeed once, whether the leader is killed, paused, cut off or replaced",
  world,
  script(scene, all) {
    const [n1, n2, n3] = all;
    scene.elect(n1);
    const [own, ...others] = all.map((machine, at) => new PatientClient(scene, `p${at + 1}`, machine));
    const faults = [
      { clients: [own, ...others], begin: () => scene.begin({ kind: "transfer", to: n2.place }) },
      { clients: [own, ...others], begin: () => n1.pause(1500) },
      { clients: [own, ...others], begin: () => scene.cut([n1], [n2, n3], "silent") },
      { clients: others, begin: () => n1.kill() },
    ];
    for (const { clients, begin } of faults) {
      scene.elect(n1);
      const { term } = scene.stateOf(n3);
      callFor(scene, clients, 6);
      begin();
      callFor(scene, clients, 1500);
      assert(scene.stateOf(n3).term > term, "the leader has changed");
      scene.world.net.healAll();
      for (const client of clients) client.awaitAnswers();
    }
    scene.start(n1);
  },
};

export const lostWritesInOrder: Story = {
  title:
    "writes that a leader has never got keep their order, ahead of those that arrive during the election",
  world,
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    const [client, revisions] = [new PatientClient(scene, "p1", n3), [] as number[]];
    scene.wait(10);
    n1.pause(1500);
    for (let at = 0; at < 200; at++) {
      client.put((revision) => (revisions[at] = revision));
      scene.wait(4);
    }
    client.awaitAnswers();
    assert(n2.isLeader || n3.isLeader, "the leader has changed");
    assert(
      revisions.every((revision, at) => at === 0 || revision > revisions[at - 1]),
      "the writes of a connection are applied in their order",
    );
  },
};

export const writeOfEarlierTerm: Story = {
  title: "a write that was repeated elsewhere reaches its first leader when that leads again",
  world,
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    const client = new PatientClient(scene, "p1", n3);
    scene.wait(10);
    scene.world.net.clog(n3.name, n1.name, 500);
    client.put();
    scene.wait(5);
    scene.begin({ kind: "transfer", to: n2.place });
    client.awaitAnswers();
    scene.begin({ kind: "transfer", to: n1.place });
    scene.until("n1 leads again", () => n1.isLeader);
    scene.wait(1000);
  },
};

export const shortOutages: Story = {
  title:
    "calls without a session succeed once, when a follower loses its packets or its connection to the leader",
  world: { ...world, timings: defaultTimings },
  script(scene, [n1, , n3]) {
    const { net } = scene.world;
    scene.elect(n1);
    const [client, { term }] = [new PatientClient(scene, "p1", n3), scene.stateOf(n1)];
    const ways = [
      [n1.name, n3.name],
      [n3.name, n1.name],
    ];
    for (const lost of [ways, [ways[0]], [ways[1]]])
      for (const ms of [50, 400, 800, 3000]) {
        callFor(scene, [client], 6);
        for (const [from, to] of lost) net.cut(from, to, "silent");
        callFor(scene, [client], 40);
        scene.wait(ms - 40);
        net.healAll();
        client.awaitAnswers(10_000);
        assert(
          client.longestMs < ms + 1000,
          `an outage of ${ms} ms costs ${Math.round(client.longestMs)} ms`,
        );
        client.longestMs = 0;
        scene.wait(1000);
      }
    for (let afterMs = 1; afterMs < 8; afterMs++) {
      callFor(scene, [client], afterMs);
      net.reset(n1.name, n3.name);
      client.awaitAnswers();
      scene.wait(1000);
    }
    assert(scene.stateOf(n1).term === term, "the leader stays");
  },
};

export const attemptOnOldConnection: Story = {
  title: "a write that was repeated in the same term reaches the leader on its old connection",
  world,
  script(scene, [n1, , n3]) {
    const { net } = scene.world;
    scene.elect(n1);
    const client = new PatientClient(scene, "p1", n3);
    scene.wait(10);
    net.clog(n3.name, n1.name, 1500);
    client.put();
    scene.wait(5);
    net.unclog(n3.name, n1.name);
    client.awaitAnswers();
    assert(client.longestMs < 1500, "the repeat has overtaken the first attempt");
    scene.wait(2000);
  },
};

export const outcomeHiddenBySnapshot: Story = {
  title: "a write whose entry its member gets only within a snapshot is not repeated",
  world: { etcdClients: 1 },
  script(scene, [n1, n2, n3]) {
    const { net } = scene.world;
    scene.elect(n1);
    const client = new PatientClient(scene, "p1", n3);
    scene.wait(10);
    for (const { name } of [n1, n2]) net.cut(name, n3.name, "silent");
    client.put();
    scene.wait(20);
    scene.begin({ kind: "transfer", to: n2.place });
    scene.until("n2 leads", () => n2.isLeader);
    scene.compactBeyond(scene.stateOf(n2).commit, [n1, n2], 3000);
    n1.kill();
    net.healAll();
    scene.start(n1);
    scene.awaitInStep();
    scene.wait(500);
  },
};

export const repeatsAfterRestarts: Story = {
  title:
    "the repeat of a put with an idempotency key gets the first answer, also after all members have started again",
  world: { etcdClients: 1 },
  script(scene, all) {
    const process = new SimProcess(scene.world.timeline, { name: "p1" });
    const env = { clock: process, net: scene.world.net.of(process, "p1") };
    const put = { operation: "put", key: "kp1", value: "p1.1" };
    const answerOf = ({ host }: SimMachine): string => {
      const answers = [];
      sendPut(env, host, put, (answer) => answers.push(answer));
      scene.until("the put is answered", () => answers.length > 0, 5000);
      return JSON.stringify(answers[0]);
    };
    scene.elect(all[0]);
    const start = scene.world.timeline.stamp();
    const first = answerOf(all[1]);
    assert(first.includes("201"), `the put creates its key: found ${first}`);
    scene.world.history.push({
      ...put,
      client: "p1",
      start,
      end: scene.world.timeline.stamp(),
      outcome: "ok",
    });
    scene.compactBeyond(scene.stateOf(all[0]).commit, all, 3000);
    for (const machine of all) machine.kill();
    for (const machine of all) scene.start(machine);
    scene.elect(all[2]);
    for (const machine of all)
      assert(answerOf(machine) === first, `${machine.name} repeats the first answer`);
  },
};

const untuned = { ...world, timings: defaultTimings };

/** Pauses the leader, and returns whether a follower has begun a later term soon after. */
function isReplacedInPause(scene: Scene, all: readonly SimMachine[], pauseMs: number): boolean {
  const leader = all.find(({ isLeader }) => isLeader);
  const { term } = scene.stateOf(leader);
  leader.pause(pauseMs);
  scene.wait(pauseMs + 1500);
  scene.until("a member leads", () => all.some(({ isLeader }) => isLeader));
  return all.some((each) => scene.stateOf(each).term > term);
}

export const silentLeader: Story = {
  title: "with the default timings, no request waits 600 ms for a silent leader, however often that happens",
  world: untuned,
  script(scene, all) {
    const [c1, c2] = scene.world.clients;
    for (const [at, leader] of all.entries()) {
      scene.elect(leader);
      scene.get(c1);
      const client = new PatientClient(scene, `p${at + 1}`, all[(at + 1) % all.length]);
      scene.wait(30 + 70 * at);
      leader.pause(2500);
      const { nowMs } = scene.world.timeline;
      client.put();
      client.get();
      for (const outcome of [scene.send(c1, "get"), scene.send(c2, "put")])
        assert(outcome() === "ok", "a call of the library succeeds");
      client.awaitAnswers();
      const tookMs = scene.world.timeline.nowMs - nowMs;
      assert(tookMs < 600, `the requests take less than 600 ms: found ${Math.round(tookMs)}`);
      scene.wait(2500);
    }
  },
};

export const restlessLeaders: Story = {
  title: "with the default timings, leaders that pause again and again cost one election",
  world: untuned,
  script(scene, all) {
    scene.elect(all[0]);
    assert(isReplacedInPause(scene, all, 700), "the first pause is taken for a failure");
    for (let pauses = 0; pauses < 5; pauses++)
      assert(!isReplacedInPause(scene, all, 700), "no election follows a false alarm");
  },
};

export const lateHeartbeat: Story = {
  title: "with the default timings, a late heartbeat brings the long election timeout back",
  world: untuned,
  script(scene, all) {
    scene.elect(all[0]);
    // Heartbeats are 100 ms apart, and this pause begins with one.
    scene.see(/n1→n2 heartbeat term/);
    assert(scene.world.coreOf(all[1]).electionTimeoutTicks === 40, "the short timeout is in force");
    assert(!isReplacedInPause(scene, all, 350), "a short pause causes no election");
    assert(scene.world.coreOf(all[1]).electionTimeoutTicks === 100, "the long timeout is in force");
    assert(!isReplacedInPause(scene, all, 700), "no early election follows a late heartbeat");
  },
};

export const silentDistantLeader: Story = {
  title: "with the default timings, distant followers of a silent leader do not split their votes",
  world: { ...untuned, weather: { ...calmWeather, latencyMsMin: 74, latencyMsMax: 76 } },
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    const { term } = scene.stateOf(n1);
    n1.pause(3000);
    scene.until("a successor leads", () => n2.isLeader || n3.isLeader, 1000);
    assert(scene.stateOf(n2).term === term + 1, "one election is enough");
  },
};

export const silentLeaderBeforeFinalization: Story = {
  title: "below level 9, a pause of the leader causes no early election",
  world: { timings: defaultTimings, machines: machines(3, { levelMax: minClusterLevel }) },
  script(scene, all) {
    scene.elect(all[0]);
    assert(!isReplacedInPause(scene, all, 700), "the leader stays");
  },
};
