import type { Prng } from "../../../src/env/prng.ts";
import { type Bytes, concatBytes, emptyBytes } from "../../../src/lib/bytes.ts";
import { readU32 } from "../../../src/lib/codec.ts";
import { frameKind } from "../../../src/rpc/frame.ts";
import { frameHeaderBytes } from "../../../src/rpc/wire-limits.ts";
import { between, type Sky } from "./sky.ts";

/**
 * Follows the frames of a byte stream and decides the fate of each one. The weather affects only requests, replies and
 * messages, but a cut can take any frame. When a header claims more bytes than a frame can have, the rest of the stream
 * passes unchanged.
 */
export class FrameSorter {
  /** How many requests and replies the weather of all runs has taken from an open stream. TCP never does that. */
  static vanishedCalls = 0;
  isRaw = false;
  readonly #sky: Sky;
  readonly #late: (frame: Bytes, lateMs: number) => void;
  /** How many bytes of the present frame have not arrived yet. */
  #left = 0;
  /** Whether the present frame passes at its normal place. */
  #isPassed = true;
  /** A copy of the present frame that arrives later. */
  #copy: Bytes | undefined = undefined;
  #copied = 0;
  #lateMs = 0;
  /** The first bytes of an incomplete header. */
  #head: Bytes = emptyBytes;

  constructor(sky: Sky, late: (frame: Bytes, lateMs: number) => void) {
    this.#sky = sky;
    this.#late = late;
  }

  /** Whether the passed bytes end in the middle of a frame. */
  get isInside(): boolean {
    return this.#left > 0 && this.#isPassed;
  }

  get hasHead(): boolean {
    return this.#head.length > 0;
  }

  /** Returns the bytes of a header that will never be complete. */
  takeHead(): Bytes {
    const head = this.#head;
    this.#head = emptyBytes;
    return head;
  }

  /** Takes bytes as they arrive, and returns the bytes that pass now, in order. */
  take(arrived: Bytes, isLost: boolean): Bytes {
    if (this.isRaw) return isLost ? emptyBytes : arrived;
    const bytes = this.#head.length === 0 ? arrived : concatBytes([this.takeHead(), arrived]);
    const kept: Bytes[] = [];
    let keptFrom = 0;
    let at = 0;
    while (at < bytes.length) {
      if (this.#left === 0) {
        if (bytes.length - at < frameHeaderBytes) break;
        if (!this.#begin(bytes, at, isLost)) at = bytes.length;
      }
      const count = Math.min(this.#left, bytes.length - at);
      this.#keepCopy(bytes, at, count);
      this.#left -= count;
      if (!this.#isPassed && count > 0) {
        if (at > keptFrom) kept.push(bytes.subarray(keptFrom, at));
        keptFrom = at + count;
      }
      at += count;
    }
    if (at < bytes.length) this.#head = bytes.slice(at);
    if (kept.length === 0 && keptFrom === 0 && at === bytes.length) return bytes;
    if (at > keptFrom) kept.push(bytes.subarray(keptFrom, at));
    return kept.length === 1 ? kept[0]! : concatBytes(kept);
  }

  /**
   * Decides about the frame whose header is at `at`. Returns false when the rest of the stream is not made of frames.
   */
  #begin(bytes: Bytes, at: number, isLost: boolean): boolean {
    const length = readU32(bytes, at);
    this.#copy = undefined;
    this.#isPassed = !isLost;
    if (length > rawBytesMin) {
      this.isRaw = true;
      return false;
    }
    this.#left = frameHeaderBytes + length;
    const kind = bytes[at + 8];
    const isSubject = kind === frameKind.request || kind === frameKind.reply || kind === frameKind.message;
    if (isSubject && !isLost) {
      this.#meetWeather(kind !== frameKind.request);
      if (kind !== frameKind.message && !this.#isPassed && !this.#copy) FrameSorter.vanishedCalls++;
    }
    if (this.#isPassed) this.#sky.counts.delivered++;
    else if (this.#copy === undefined) this.#sky.counts.lost++;
    return true;
  }

  /** Requests are never doubled. A client relies on TCP to deliver a request that was sent once at most once. */
  #meetWeather(mayBeDoubled: boolean): void {
    const { weather, counts, loss, delay, duplicate } = this.#sky;
    const isLost = isHit(loss, weather.lossPerMille);
    const isDelayed = isHit(delay, weather.delayPerMille);
    const isDoubled = mayBeDoubled && isHit(duplicate, weather.duplicatePerMille);
    if (isLost) this.#isPassed = false;
    else if (isDelayed) {
      counts.delayed++;
      this.#isPassed = false;
      this.#copyLater(between(delay, 0, weather.delayMsMax));
    } else if (isDoubled) {
      counts.duplicated++;
      this.#copyLater(between(duplicate, 0, Math.max(weather.delayMsMax, weather.latencyMsMax)));
    }
  }

  #copyLater(lateMs: number): void {
    this.#copy = new Uint8Array(this.#left);
    this.#copied = 0;
    this.#lateMs = lateMs;
  }

  #keepCopy(bytes: Bytes, at: number, count: number): void {
    const copy = this.#copy;
    if (copy === undefined || count === 0) return;
    copy.set(bytes.subarray(at, at + count), this.#copied);
    this.#copied += count;
    if (this.#copied < copy.length) return;
    this.#copy = undefined;
    this.#late(copy, this.#lateMs);
  }
}

/** No frame is longer than this. */
const rawBytesMin = 64 * 1024 * 1024;

function isHit(prng: Prng, perMille: number): boolean {
  return perMille > 0 && prng.chance(perMille, 1000);
}
