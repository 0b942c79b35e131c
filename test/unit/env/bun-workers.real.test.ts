import { expect, test } from "bun:test";
import { join } from "node:path";
import { BunWorkers } from "../../../src/env/bun-workers.ts";
import type { WorkerThread } from "../../../src/env/workers.ts";
import { neverMs } from "../../support/wait.ts";
import type { WorkerOrder } from "./worker-program.ts";

// The real workers follow the rules in src/env/workers.ts. The service in worker-program.ts does what the tests ask
// for. Shared memory shows what the service does without a message.

/** Longer than any step of these tests on a busy machine. */
const longMs = 20_000;

class Bench {
  readonly received: unknown[] = [];
  readonly counter = new SharedArrayBuffer(8);
  readonly thread: WorkerThread;

  constructor() {
    const workers = new BunWorkers(join(import.meta.dir, "worker-program.ts"));
    this.thread = workers.start((message) => this.received.push(message));
  }

  get counted(): number {
    return Atomics.load(new Int32Array(this.counter), 0);
  }

  post(order: WorkerOrder): void {
    this.thread.post(order);
  }

  work(part: Partial<WorkerOrder & { kind: "work" }> = {}): void {
    const whole = { slices: Number.MAX_SAFE_INTEGER, ms: 2, pace: "busy", ...part } as const;
    this.post({ kind: "work", counter: this.counter, ...whole });
  }

  /** Lets the event loop run until the condition is true. */
  async until(condition: () => boolean): Promise<void> {
    const untilMs = performance.now() + longMs;
    while (!condition()) {
      if (performance.now() > untilMs) throw new Error("it is still not so");
      await Bun.sleep(1);
    }
  }

  /** Blocks the event loop until this number of messages has arrived. */
  waitFor(messages: number): void {
    const untilMs = performance.now() + longMs;
    while (this.received.length < messages) {
      if (performance.now() > untilMs) throw new Error(`only ${this.received.length} messages have come`);
      this.thread.wait(100);
    }
  }

  end(): boolean {
    return this.thread.end();
  }
}

test("messages arrive in both directions, in order and once, while the event loop runs", async () => {
  const bench = new Bench();
  const sent = Array.from({ length: 500 }, (_, at) => ({ at, bytes: new Uint8Array(at).fill(at) }));
  for (const value of sent) bench.post({ kind: "echo", value });
  await bench.until(() => bench.received.length >= sent.length);
  expect(bench.received).toEqual(sent);
  expect(bench.end()).toBe(true);
});

test("wait receives the messages that were sent while the event loop was blocked, in order", () => {
  const bench = new Bench();
  for (let at = 0; at < 300; at++) bench.post({ kind: "echo", value: at });
  bench.waitFor(300);
  expect(bench.received).toEqual(Array.from({ length: 300 }, (_, at) => at));
  expect(bench.end()).toBe(true);
});

test("a message arrives either through wait or through the event loop, never through both", async () => {
  const bench = new Bench();
  let told = 0;
  for (let round = 0; round < 10; round++) {
    for (let at = 0; at < 20; at++) bench.post({ kind: "echo", value: told++ });
    if (round % 2 === 0) bench.waitFor(told);
    else await bench.until(() => bench.received.length >= told);
  }
  await Bun.sleep(20);
  expect(bench.received).toEqual(Array.from({ length: told }, (_, at) => at));
  expect(bench.end()).toBe(true);
});

test("a message is a copy, and shared memory in it is shared", async () => {
  const bench = new Bench();
  const value = { text: "before" };
  bench.post({ kind: "echo", value });
  value.text = "after";
  bench.post({ kind: "count", counter: bench.counter });
  await bench.until(() => bench.counted === 1);
  await bench.until(() => bench.received.length === 1);
  expect(bench.received).toEqual([{ text: "before" }]);
  expect(bench.end()).toBe(true);
});

test("wait returns as soon as the worker has sent a message", () => {
  const bench = new Bench();
  bench.post({ kind: "echo", value: "first" });
  bench.waitFor(1);
  bench.post({ kind: "echo", value: "second" });
  bench.thread.wait(neverMs);
  expect(bench.received).toEqual(["first", "second"]);
  expect(bench.end()).toBe(true);
});

test("wait returns after its time when the worker sends nothing", () => {
  const bench = new Bench();
  bench.post({ kind: "echo", value: "up" });
  bench.waitFor(1);
  const beganMs = performance.now();
  bench.thread.wait(30);
  expect(performance.now() - beganMs).toBeGreaterThan(25);
  expect(bench.received).toEqual(["up"]);
  expect(bench.end()).toBe(true);
});

test.each(["busy", "gentle"] as const)(
  "%s work continues without messages until it is done",
  async (pace) => {
    const bench = new Bench();
    bench.work({ slices: 30, ms: 1, pace });
    await bench.until(() => bench.received.length >= 30);
    expect(bench.received).toEqual(Array.from({ length: 30 }, (_, at) => at + 1));
    expect(bench.end()).toBe(true);
  },
);

test.each(["busy", "gentle"] as const)("a message during %s work is received between two slices", (pace) => {
  const bench = new Bench();
  bench.work({ ms: 5, pace });
  bench.waitFor(3);
  bench.post({ kind: "echo", value: "heard" });
  // This takes all that the worker has sent meanwhile, however long this thread was paused.
  bench.thread.wait(0);
  const before = bench.received.length;
  bench.waitFor(before + 1);
  while (!bench.received.includes("heard")) bench.waitFor(bench.received.length + 1);
  // The worker answers after the current slice of work, or at most one slice later.
  expect(bench.received.indexOf("heard") - before).toBeLessThan(200);
  expect(bench.end()).toBe(true);
});

test.each(["busy", "gentle"] as const)("end stops endless %s work", async (pace) => {
  const bench = new Bench();
  bench.work({ pace });
  bench.waitFor(2);
  expect(bench.end()).toBe(true);
  // The service was told to end, and has released its resources.
  expect(new Int32Array(bench.counter)[1]).toBe(1);
  const { counted } = bench;
  const { length } = bench.received;
  await Bun.sleep(30);
  expect(bench.counted).toBe(counted);
  expect(bench.received.length).toBe(length);
});

test("end returns when the worker has received all messages, and no message of the worker arrives afterwards", async () => {
  const bench = new Bench();
  for (let at = 0; at < 100; at++) {
    bench.post({ kind: "count", counter: bench.counter });
    bench.post({ kind: "echo", value: at });
  }
  expect(bench.end()).toBe(true);
  expect(bench.counted).toBe(100);
  await Bun.sleep(20);
  expect(bench.received).toEqual([]);
});

test("a worker that is ended at once does not affect the other workers", async () => {
  const [one, two] = [new Bench(), new Bench()];
  expect(one.end()).toBe(true);
  two.post({ kind: "echo", value: "still here" });
  await two.until(() => two.received.length === 1);
  expect(one.received).toEqual([]);
  expect(two.end()).toBe(true);
});

test("no message can be sent to a worker that was ended", () => {
  const bench = new Bench();
  bench.end();
  expect(() => bench.post({ kind: "echo", value: 1 })).toThrow("a worker that was ended is told nothing");
});

test.each([
  ["receive", "the event loop runs"],
  ["work", "the event loop runs"],
  ["receive", "waiting"],
  ["work", "waiting"],
])("an assertion in the service's %s ends the main program, while %s", (where, how) => {
  const child = Bun.spawnSync([process.execPath, join(import.meta.dir, "broken-worker-main.ts"), where, how]);
  expect(child.stderr.toString()).toContain(`nothing is thrown in ${where}`);
  expect(child.stdout.toString()).toBe("");
  expect(child.exitCode).toBe(1);
});

test("the main program ends when all its workers were ended", () => {
  const program = join(import.meta.dir, "worker-program.ts");
  const source = join(import.meta.dir, "../../../src/env/bun-workers.ts");
  const code = `import { BunWorkers } from ${JSON.stringify(source)};
    const thread = new BunWorkers(${JSON.stringify(program)}).start((message) => console.log(message));
    thread.post({ kind: "echo", value: "told" });
    thread.wait(${longMs});
    console.log(thread.end());`;
  const child = Bun.spawnSync([process.execPath, "-e", code], { timeout: longMs });
  expect(child.stdout.toString()).toBe("told\ntrue\n");
  expect(child.exitCode).toBe(0);
});
