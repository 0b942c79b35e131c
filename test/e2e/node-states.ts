import { expect } from "bun:test";
import type { KVClient } from "../../src/client/kv-client.ts";
import { decodeRows } from "../../src/leveldb/install/row-chunk.ts";
import { decodeRecord } from "../../src/leveldb/record.ts";
import type { Cluster } from "../support/processes/cluster.ts";

/** The first byte of a row that holds a client's key (src/kv/keys.ts). */
const userByte = "k".charCodeAt(0);

/** The state of one node after an entry: a hash over keys, values, revisions, sessions and members. */
export interface NodeState {
  readonly index: number;
  readonly revision: number;
  /** The size of all rows. It may differ a little between nodes, because some rows count how often they were written. */
  readonly bytes: number;
  readonly hash: string;
}

/** Reads the state of one node, from this node itself, also when it is a follower. */
export async function stateOf(client: KVClient, port: number): Promise<NodeState> {
  const snapshot = await client.snapshot({ fresh: true, from: { host: "127.0.0.1", port } });
  const { index, revision } = snapshot;
  const hasher = new Bun.CryptoHasher("sha256");
  let bytes = 0;
  for await (const chunk of snapshot) {
    bytes += chunk.length;
    for (const { key, sequence, record } of decodeRows(chunk)) {
      hasher.update(key);
      // The nodes write their internal rows a different number of times, so only the values of these rows are compared.
      if (key[0] === userByte) hasher.update(`${sequence}`).update(record);
      else hasher.update(decodeRecord(record).value);
    }
  }
  return { index, revision, bytes, hash: hasher.digest("hex") };
}

/** Waits until these nodes have applied the same entries, and compares their states. No client may write meanwhile. */
export async function expectEqualStates(cluster: Cluster, indexes: readonly number[]): Promise<NodeState> {
  const client = cluster.client({ timeoutMs: 10_000 });
  let states: NodeState[] = [];
  // The leader may write an entry about the boots that it has admitted while the states are read. Then they are read
  // again.
  for (let left = 20; left > 0; left--) {
    await cluster.awaitEqual(20_000, [...indexes]);
    states = [];
    for (const index of indexes) states.push(await stateOf(client, cluster.ports[index]!));
    if (states.every(({ index }) => index === states[0]!.index)) break;
  }
  await client.close();
  for (const { index, revision, hash } of states)
    expect({ ...states[0]!, index, revision, hash }).toEqual(states[0]!);
  return states[0]!;
}
