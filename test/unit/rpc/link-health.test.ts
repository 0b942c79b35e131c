// Goal: the verdict on a link is right for each combination of round trip, rate, pause and lost size.
// Method: two LinkHealth objects, joined by a model of TCP. No socket, frame or timer of the product takes part.
import { expect, test } from "bun:test";
import { LinkHealth, LinkHistory } from "../../../src/rpc/link-health.ts";
import { checkEveryMs, probeEveryMs } from "../../../src/rpc/wire-limits.ts";

const [stepMs, packetBytes, pingBytes] = [10, 1400, 16];
/** A leader pings this often while its entries show no progress. */
const pingEveryMs = 500;
const [pauseAtMs, runMs] = [100, 60_000];

/** One connection. Its bytes arrive in order, so nothing follows a lost packet. */
class Stream {
  /** What is on its way, in both directions. */
  #events = [];
  #freeAtMs = 0;
  #isStuck = false;
  #partialBytes = 0;
  hasHeard = false;

  constructor(
    readonly run: Run,
    readonly near = new LinkHealth(run),
    readonly far = new LinkHealth(run),
  ) {
    near.dialled(run.history);
    far.accepted(run.history.stalledBytes > 0);
  }

  send(bytes: number, arrived: () => void): void {
    const { nowMs, bytesPerMs, lostBytes, roundTripMs } = this.run;
    for (let sent = 0; sent < bytes;) {
      const size = Math.min(packetBytes, bytes - sent);
      this.#isStuck ||= size >= lostBytes;
      if (this.#isStuck) return;
      sent += size;
      this.#freeAtMs = this.run.afterPause(Math.max(this.#freeAtMs, nowMs)) + size / bytesPerMs;
      const left = sent === bytes ? 0 : sent;
      this.#events.push({ atMs: this.#freeAtMs + roundTripMs / 2, run: () => this.#read(left, arrived) });
    }
  }

  ping(number = this.near.nextPing(), bytes = pingBytes): void {
    this.send(bytes, () => this.far.pinged(number, bytes > pingBytes));
  }

  deliver(): void {
    const due = this.#events.filter(({ atMs }) => atMs <= this.run.nowMs);
    if (due.length === 0) return;
    this.#events = this.#events.filter(({ atMs }) => atMs > this.run.nowMs);
    for (const { run } of due) run();
  }

  #read(partialBytes: number, arrived: () => void): void {
    this.far.readBegan(this.#partialBytes);
    if (partialBytes === 0) arrived();
    this.#partialBytes = partialBytes;
    this.far.readEnded(partialBytes, partialBytes === 0);
    const pong = this.far.takePong();
    if (pong === undefined) return;
    const atMs = this.run.afterPause(this.run.nowMs) + this.run.roundTripMs / 2;
    this.#events.push({ atMs, run: () => this.#ponged(pong) });
  }

  #ponged(number: number): void {
    this.hasHeard = true;
    this.near.readBegan(0);
    if (this.near.ponged(number)) this.run.answersAgain();
    this.near.readEnded(0, true);
  }
}

/** Does what LinkHealth says, as ClientEnd does. Each connection carries the frame until it has arrived once. */
class Run {
  nowMs = 0;
  history = new LinkHistory(this, true);
  stream: Stream;
  replacements = 0;
  arrivedAtMs: number | undefined;
  readonly verdicts = new Set<string>();
  readonly probesAtMs: number[] = [];
  #checkAtMs = 0;
  #dialledAtMs = Infinity;

  constructor(cell) {
    Object.assign(this, { pauseMs: 0, lostBytes: Infinity, repeats: true, ...cell });
    this.#connect();
    this.advance(runMs);
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  afterPause(atMs: number): number {
    return atMs >= pauseAtMs ? Math.max(atMs, pauseAtMs + this.pauseMs) : atMs;
  }

  answersAgain(): void {
    [this.#dialledAtMs, this.#checkAtMs, this.stream.hasHeard] = [Infinity, this.nowMs + checkEveryMs, false];
    this.stream.near.restartChecks();
  }

  advance(ms: number): void {
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs; this.nowMs += stepMs) {
      if (this.nowMs >= this.#dialledAtMs) this.#replace();
      const { stream } = this;
      stream.deliver();
      if (this.nowMs >= this.#checkAtMs) this.#check();
      if (this.nowMs % pingEveryMs === 0) stream.ping();
      if (stream.near.checkProbe(true) === "probe") {
        const { number, bytes } = stream.near.nextProbe();
        this.probesAtMs.push(this.nowMs);
        stream.ping(number, bytes);
      }
      this.verdicts.add(stream.near.verdict);
    }
  }

  #check(): void {
    const { stream } = this;
    const action = stream.near.check(stream.hasHeard);
    stream.hasHeard = false;
    this.#checkAtMs = action === "redial" ? Infinity : this.nowMs + checkEveryMs;
    if (action !== "wait") stream.ping();
    // The handshakes of TCP and of the hello take a round trip each.
    if (action === "redial") this.#dialledAtMs = this.afterPause(this.nowMs) + 2 * this.roundTripMs;
  }

  #replace(): void {
    this.stream.near.ended(true);
    this.replacements++;
    this.#connect();
  }

  #connect(): void {
    [this.#dialledAtMs, this.#checkAtMs] = [Infinity, this.nowMs + checkEveryMs];
    this.stream = new Stream(this);
    if (this.arrivedAtMs !== undefined || (this.replacements > 0 && !this.repeats)) return;
    if (this.frame === "entries") this.stream.near.entriesQueued();
    else this.stream.near.requestQueued(this.bytes);
    this.stream.send(this.bytes, () => (this.arrivedAtMs ??= this.nowMs));
  }
}

const productOf = (fields) =>
  Object.entries(fields).reduce(
    (all, [name, values]) => all.flatMap((each) => values.map((value) => ({ ...each, [name]: value }))),
    [{}],
  );

const grid = {
  roundTripMs: [2, 100, 300, 700, 900],
  bytesPerMs: [4, 100, 100_000],
  pauseMs: [0, 200, 1000, 5000],
  bytes: [100, 2000, 60_000],
};
/** The cells on which a ping or a packet is answered within the 400 ms that a silence takes after the first ping. */
const isPrompt = ({ roundTripMs, bytesPerMs, pauseMs }) =>
  roundTripMs + packetBytes / bytesPerMs + pauseMs < 380;

/** Expects `holds` of each cell that `applies`, and names the cells that fail. */
function expectOfAll(fields, holds, applies = () => true): void {
  const cells = productOf({ ...grid, ...fields }).filter(applies);
  expect(cells.length).toBeGreaterThan(0);
  expect(cells.filter((cell) => !holds(new Run(cell)))).toEqual([]);
}

test("a link that answers promptly is never silent, and only a large request makes it slow", () =>
  expectOfAll(
    { frame: ["entries", "request"] },
    ({ verdicts, frame, bytes, stream }) =>
      [...verdicts].join() === (frame === "request" && bytes === 60_000 ? "slow,open" : "open") &&
      stream.near.verdict === "open",
    isPrompt,
  ));

test("a pause of a second or more is a silence", () =>
  expectOfAll({ frame: ["entries", "request"], pauseMs: [1000, 5000] }, ({ verdicts }) =>
    verdicts.has("silent"),
  ));

test("entries arrive on each link that loses nothing, and are interrupted at most once", () =>
  expectOfAll(
    { frame: ["entries"] },
    ({ arrivedAtMs, replacements, verdicts }) =>
      arrivedAtMs !== undefined && replacements <= 1 && !verdicts.has("loses-large-packets"),
  ));

test("a round trip that is longer than the interval of pings replaces no connection", () => {
  const roundTripMs = grid.roundTripMs.filter((ms) => ms > pingEveryMs);
  const isKept = ({ replacements, verdicts }) => replacements === 0 && verdicts.has("silent");
  expectOfAll({ frame: ["entries"], roundTripMs, pauseMs: [0] }, isKept);
  expectOfAll({ frame: ["request"], roundTripMs, pauseMs: [0], bytes: [100] }, isKept);
});

test("after a replacement in the middle of entries, their next pause may last 6 s", () => {
  const run = new Run({ frame: "entries", roundTripMs: 2, bytesPerMs: 100, bytes: 2000, lostBytes: 1000 });
  expect(run.replacements).toBe(1 + Math.floor((runMs - 600) / 6010));
});

const holes = { frame: ["request"], lostBytes: [600, packetBytes], bytes: [2000, 60_000], repeats: [false] };

test("a request that a link loses is followed by spaced probes, and both sides know the verdict", () =>
  expectOfAll(
    holes,
    ({ verdicts, probesAtMs, stream }) =>
      verdicts.has("loses-large-packets") &&
      ["silent", "loses-large-packets"].includes(stream.near.verdict) &&
      stream.far.verdict === "loses-large-packets" &&
      probesAtMs.length > 1 &&
      probesAtMs.every((atMs, at) => at === 0 || atMs - probesAtMs[at - 1] >= probeEveryMs),
  ));

test("once the link is repaired, a probe passes and clears the verdict on both sides", () =>
  expectOfAll(holes, (run) => {
    run.lostBytes = Infinity;
    run.advance(3 * probeEveryMs);
    return run.history.stalledBytes === 0 && !run.stream.near.isProbing && run.stream.far.verdict === "open";
  }));

test("small requests pass a link that loses large packets, and cause no probe", () =>
  expectOfAll(
    { ...holes, bytes: [100] },
    ({ arrivedAtMs, probesAtMs }) => arrivedAtMs >= 0 && probesAtMs.length === 0,
  ));

test("a link that loses nothing is not blamed for long", () =>
  expectOfAll({ frame: ["request"], repeats: [false] }, ({ history }) => history.stalledBytes === 0));

// Only entries keep a silent connection, because a follower's acknowledgements would wait behind a request.
test("a request arrives on each link that loses nothing, unless it is long and even its first packet is late", () =>
  expectOfAll(
    { frame: ["request"] },
    ({ arrivedAtMs }) => arrivedAtMs !== undefined,
    ({ roundTripMs, bytesPerMs, bytes }) =>
      roundTripMs + packetBytes / bytesPerMs < 3 * checkEveryMs || bytes / bytesPerMs < roundTripMs + 600,
  ));

test("a pause of this process is no silence", () => {
  const run = new Run({ frame: "entries", roundTripMs: 2, bytesPerMs: 100, bytes: 100 });
  for (let checks = 0; checks < 10; checks++) {
    run.nowMs += 3 * checkEveryMs;
    expect(run.stream.near.check(false)).not.toBe("redial");
  }
});
