import type { KVClient } from "../../src/client/kv-client.ts";

export interface Puts {
  readonly count: number;
  /** The number of different keys. They are written in turn. */
  readonly keys: number;
  readonly valueBytes: number;
  /** The start of each key. */
  readonly name: string;
}

/** Each lane has one put at a time. Many lanes share a client, which sends their puts together. */
const lanesPerClient = 64;

/** Puts `count` values. `valueAt` returns the last value of each key. */
export async function putMany(clients: readonly KVClient[], puts: Puts): Promise<void> {
  let next = 0;
  const lane = async (client: KVClient) => {
    // The cluster applies the puts of a client in the order of its calls, so the last value of each key is known.
    while (next < puts.count) {
      const number = next++;
      await client.put(keyOf(puts, number), valueAt(puts, number));
    }
  };
  await Promise.all(clients.flatMap((client) => Array.from({ length: lanesPerClient }, () => lane(client))));
}

export function keyOf({ name, keys }: Puts, number: number): string {
  return `${name}/${number % keys}`;
}

export function valueAt({ valueBytes }: Puts, number: number): string {
  return `${number} `.padEnd(valueBytes, "v");
}
