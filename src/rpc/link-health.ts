import type { Clock } from "../env/clock.ts";
import { assert } from "../lib/assert.ts";
import { Delivery } from "./delivery.ts";
import { SilenceDetector } from "./silence.ts";
import {
  checkEveryMs,
  packetBytesMax,
  packetBytesMin,
  patientChecks,
  probeEveryMs,
  rateMeasuredMs,
  silentChecks,
  unaskedPongBytesMin,
  unaskedPongEveryMs,
} from "./wire-limits.ts";

/**
 * Whether a connection works. The first that applies is the verdict:
 *
 * - `silent`: several checks in a row have found no answer. The connection is being replaced.
 * - `loses-large-packets`: a large request has stalled on an earlier connection, and no probe has passed since then.
 * - `slow`: a request of several packets is under way, so a message would wait behind it.
 * - `open`: nothing is known against the connection.
 */
export type LinkVerdict = "silent" | "loses-large-packets" | "slow" | "open";

type Time = Pick<Clock, "monotonicMs">;

/** What the side that dials remembers of a link from one connection to the next. Only `LinkHealth` changes it. */
export class LinkHistory {
  readonly silence: SilenceDetector;
  /** Only a member tracks its requests, because that takes pings which a client should not pay for. */
  readonly tracksRequests: boolean;
  /** Whether the previous connection was replaced in the middle of a transfer; see `patientChecks`. */
  hasLostTransfer = false;
  /** The size of the largest request that has stalled since a probe last passed. */
  stalledBytes = 0;
  probeDueMs = 0;

  constructor(time: Time, tracksRequests: boolean) {
    this.silence = new SilenceDetector(time, checkEveryMs);
    this.tracksRequests = tracksRequests;
  }
}

/**
 * Judges one connection. It takes the connection's events, gives a `verdict`, and says when to ping, probe or redial. It
 * has no socket and no timer, so the same events at the same times give the same results.
 */
export class LinkHealth {
  /** How often bytes have arrived. */
  readCount = 0;
  /** When a reply or a part of a large frame last arrived, or the peer last reported a part of a large frame. */
  progressAtMs = Number.NEGATIVE_INFINITY;
  /** How many checks in a row have found no sign of life. */
  misses = 0;
  readonly #time: Time;
  /** Undefined on the side that has accepted the connection. */
  #history: LinkHistory | undefined = undefined;
  readonly #entries = new Delivery();
  /** Follows the requests that a wrong MTU could stop, or else the last probe. */
  #requests = new Delivery();
  #isProbing = false;
  /** Whether the hello has said that the dialler's large requests stall. */
  #isSuspect = false;
  /** Whether a probe, or the first kilobyte of a longer frame, has arrived. */
  #passesLargePackets = false;
  /** Whether a frame has arrived that had taken several reads. */
  #hasReceivedLarge = false;
  /** How much of an incomplete frame has arrived. */
  #partialBytes = 0;
  /** The first observation of the large frame that is arriving. */
  #arrival = { atMs: 0, bytes: 0 };
  /** Whether the bytes that are being read count for `progressAtMs`. */
  #isProgress = false;
  /** The number of the last ping that was sent. The first one is 1. */
  #pingNumber = 0;
  /** The number of the first ping of the present silence; 0 if the peer answers. */
  #silencePing = 0;
  /** The number of a received ping that still needs a pong. */
  #owedPong: number | undefined = undefined;
  #lastPongAtMs = Number.NEGATIVE_INFINITY;

  constructor(time: Time) {
    this.#time = time;
  }

  get verdict(): LinkVerdict {
    if (this.isSilent) return "silent";
    if (this.#hasStalled || (this.#isSuspect && !this.#passesLargePackets)) return "loses-large-packets";
    return this.#requests.largestBytes >= packetBytesMax ? "slow" : "open";
  }

  get isSilent(): boolean {
    return this.#silencePing > 0;
  }

  /** Whether requests must wait, because they would be lost behind a probe. */
  get isProbing(): boolean {
    return this.#isProbing;
  }

  /** How far the frames of `entriesQueued` have come. */
  get entries(): Readonly<Pick<Delivery, "isPending" | "hasSucceeded" | "progressCount">> {
    return this.#entries;
  }

  /** Whether the frame that is arriving would get its `missingBytes` only after `atMs`, if it keeps its rate. */
  arrivesAfter(missingBytes: number | undefined, atMs: number): boolean {
    const nowMs = this.#time.monotonicMs();
    const [ms, bytes] = [nowMs - this.#arrival.atMs, this.#partialBytes - this.#arrival.bytes];
    return missingBytes !== undefined && ms >= rateMeasuredMs && nowMs + (missingBytes * ms) / bytes > atMs;
  }

  // ---- The beginning and the end ----

  dialled(history: LinkHistory): void {
    this.#history = history;
    this.restartChecks();
  }

  /** `hasStalled` is from the hello. */
  accepted(hasStalled: boolean): void {
    this.#isSuspect = hasStalled;
  }

  /** Call when a dialled connection has ended. `wasReplaced` is true if this side has given it up for another one. */
  ended(wasReplaced: boolean): void {
    const history = this.#dialler;
    if (wasReplaced) history.hasLostTransfer = this.#isTransferring;
    else history.hasLostTransfer &&= !this.#hasTransferred;
    if (this.isSilent) history.stalledBytes = Math.max(history.stalledBytes, this.#requests.largestBytes);
  }

  // ---- What this side sends ----

  entriesQueued(): void {
    this.#entries.queued(this.#pingNumber + 1);
  }

  requestQueued(bytes: number): void {
    if (bytes >= packetBytesMin && this.#history?.tracksRequests)
      this.#requests.queued(this.#pingNumber + 1, bytes);
  }

  /** Returns the number for a ping that is sent now. */
  nextPing(): number {
    this.#pingNumber = (this.#pingNumber + 1) >>> 0;
    return this.#pingNumber;
  }

  // ---- What arrives ----

  /** A read continues `partialBytes` of an incomplete frame. Report its replies, pings and pongs, and then `readEnded`. */
  readBegan(partialBytes: number): void {
    this.#partialBytes = partialBytes;
    this.readCount++;
  }

  replied(): void {
    this.#isProgress = true;
  }

  /** A ping with a body is a probe. */
  pinged(number: number, hasBody: boolean): void {
    this.#passesLargePackets ||= hasBody;
    this.#owedPong = number;
  }

  /** Returns true if the pong ends a silence. */
  ponged(number: number): boolean {
    const isDelivering = this.#entries.showsProgress(number);
    this.#entries.ponged(number);
    this.#requests.ponged(number);
    if (number === 0) this.#isProgress = true;
    // A pong for an older ping may have been sent before the peer went silent. It counts only if it shows that entries
    // arrive, because the later pings wait behind those, and a replacement would have to send them again.
    if (!this.isSilent || (number < this.#silencePing && !isDelivering)) return false;
    this.#silencePing = 0;
    return true;
  }

  /** `partialBytes` of an incomplete frame are left. Returns true if that is enough for a sign of life. */
  readEnded(partialBytes: number, hasCompletedFrame: boolean): boolean {
    const wasArriving = this.#isLargeArriving;
    this.#partialBytes = partialBytes;
    this.#hasReceivedLarge ||= wasArriving && hasCompletedFrame;
    if (this.#isLargeArriving) {
      if (!wasArriving || hasCompletedFrame)
        this.#arrival = { atMs: this.#time.monotonicMs(), bytes: partialBytes };
      this.#passesLargePackets = true;
      this.#isProgress = true;
    }
    if (this.#isProgress) this.progressAtMs = this.#time.monotonicMs();
    this.#isProgress = false;
    return this.#isLargeArriving;
  }

  // ---- What to do ----

  /**
   * Call after a read. Returns the number of a pong to send, if one is due. The peer's pings are queued behind its large
   * frame, so this side meanwhile sends pongs with the number 0 unasked. Otherwise the peer would hear nothing.
   */
  takePong(): number | undefined {
    const isDue =
      this.#owedPong !== undefined ||
      (this.#isLargeArriving && this.#time.monotonicMs() - this.#lastPongAtMs >= unaskedPongEveryMs);
    if (!isDue) return undefined;
    const number = this.#owedPong ?? 0;
    this.#owedPong = undefined;
    this.#lastPongAtMs = this.#time.monotonicMs();
    return number;
  }

  /** Call when the checks begin, or continue after a rest. */
  restartChecks(): void {
    this.#dialler.silence.reset();
  }

  /**
   * Call every `checkEveryMs` while the connection is in use and not silent. "redial" means that it has fallen silent:
   * ping it once more, and dial another one beside it.
   */
  check(hasHeard: boolean): "wait" | "ping" | "redial" {
    const history = this.#dialler;
    this.misses = history.silence.check(hasHeard);
    const isPatient = history.hasLostTransfer && this.#isTransferring && !this.#hasTransferred;
    if (this.misses < (isPatient ? patientChecks : silentChecks))
      return this.misses > 0 || this.#requests.isPending ? "ping" : "wait";
    this.#silencePing = this.#pingNumber + 1;
    return "redial";
  }

  /**
   * Call periodically on a member's connection for requests. With a wrong MTU, a large request silences its connection,
   * and the next connection works until the next such request. So after a stall, a ping of that size is sent until one
   * arrives. "probe" means: call `nextProbe`, and send that ping. "release" means: send the requests that have waited.
   */
  checkProbe(mayProbe: boolean): "wait" | "probe" | "release" {
    if (!this.#hasStalled || this.isSilent) return "wait";
    const history = this.#dialler;
    if (!this.#isProbing)
      return mayProbe && this.#time.monotonicMs() >= history.probeDueMs ? "probe" : "wait";
    // On a slow link, the peer's report of a part is proof enough.
    if (this.#requests.progressCount === 0) return "wait";
    [history.stalledBytes, history.probeDueMs, this.#isProbing] = [0, 0, false];
    return "release";
  }

  /** Returns the number and the size for a probe that is sent now. */
  nextProbe(): { readonly number: number; readonly bytes: number } {
    const history = this.#dialler;
    const [number, bytes] = [this.nextPing(), Math.min(history.stalledBytes, packetBytesMax)];
    history.probeDueMs = this.#time.monotonicMs() + probeEveryMs;
    this.#isProbing = true;
    this.#requests = new Delivery();
    this.#requests.queued(number, bytes);
    return { number, bytes };
  }

  get #dialler(): LinkHistory {
    assert(this.#history !== undefined, "only the side that has dialled checks a connection");
    return this.#history;
  }

  get #hasStalled(): boolean {
    return this.#history !== undefined && this.#history.stalledBytes > 0;
  }

  get #isLargeArriving(): boolean {
    return this.#partialBytes >= unaskedPongBytesMin;
  }

  /** Whether a replacement of this connection would have to send or to receive a frame again from its first byte. */
  get #isTransferring(): boolean {
    return this.#entries.isPending || this.#partialBytes > 0;
  }

  get #hasTransferred(): boolean {
    return this.#entries.hasSucceeded || this.#hasReceivedLarge;
  }
}
