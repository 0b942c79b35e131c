import type { Prng } from "../../../src/env/prng.ts";

/** A request of a client. */
export interface Asked {
  readonly operation: "put" | "get" | "delete";
  readonly key: string;
  /** The value of a put. */
  readonly value?: string;
  /** Only this client puts this key, and no client deletes it. So its versions can be counted. */
  readonly isOwn: boolean;
}

/**
 * After this time the clients use new keys, because the time to check a key grows faster than its history. The old keys
 * stay, and are read again at the end.
 */
const generationMs = 20_000;

const hotKeyCount = 3;
const wideKeyCount = 100;
const ownKeyCount = 3;

/** Draws requests. Half of them use a few keys that all clients write. The others use many keys, or keys of one client. */
export class KeySpace {
  readonly #startMs = performance.now();
  readonly #clientCount: number;

  constructor(clientCount: number) {
    this.#clientCount = clientCount;
  }

  /** Draws a request of a client. `newValue` returns a unique value for a put. */
  draw(client: number, prng: Prng, newValue: () => string): Asked {
    const kind = prng.int(1, 100);
    if (kind > 75) return this.#drawOwn(client, prng, newValue);
    const key =
      kind <= 50 ? prng.pick(this.hotKeys) : `g${this.#generation}/wide/${prng.int(1, wideKeyCount)}`;
    const what = prng.int(1, 100);
    if (what <= 45) return { operation: "get", key, isOwn: false };
    if (what <= 57) return { operation: "delete", key, isOwn: false };
    return { operation: "put", key, value: newValue(), isOwn: false };
  }

  /** The few keys that all clients write. */
  get hotKeys(): string[] {
    const generation = this.#generation;
    return Array.from({ length: hotKeyCount }, (_, place) => `g${generation}/hot/${place + 1}`);
  }

  get #generation(): number {
    return Math.floor((performance.now() - this.#startMs) / generationMs);
  }

  #drawOwn(client: number, prng: Prng, newValue: () => string): Asked {
    const generation = this.#generation;
    const place = prng.int(1, ownKeyCount);
    if (prng.chance(2, 3)) {
      const key = ownKey(generation, client, place);
      return { operation: "put", key, value: newValue(), isOwn: true };
    }
    const owner = prng.int(0, this.#clientCount - 1);
    return { operation: "get", key: ownKey(generation, owner, place), isOwn: true };
  }
}

function ownKey(generation: number, client: number, place: number): string {
  return `g${generation}/own/c${client + 1}/${place}`;
}
