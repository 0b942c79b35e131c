/**
 * A program that silent-network.test.ts runs on a machine of a RoutedNetwork. It writes one key after the other, and
 * asks each node for its last applied entry. It prints `put NOW-MS` for each successful write, and `at NOW-MS INDEX...`
 * for the applied entries, with -1 for a node that does not answer. Its arguments are the addresses of the nodes. It
 * ends when its stdin closes.
 */

import { parseAddress } from "../../src/address/address.ts";
import { clientEndsOf, KVError, makeKVClient } from "../../src/client/kv-client.ts";

const addresses = process.argv.slice(2).map((text) => parseAddress(text)!);
const client = makeKVClient(clientEndsOf(addresses));
const askers = addresses.map((address) => makeKVClient(clientEndsOf([address]), { timeoutMs: 300 }));

async function write(): Promise<never> {
  for (let count = 0; ; count++) {
    try {
      await client.put(`key${count % 100}`, "value");
      console.log(`put ${Date.now()}`);
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
    }
    await Bun.sleep(25);
  }
}

async function ask(): Promise<never> {
  for (;;) {
    const nodes = await Promise.all(askers.map(async (asker) => (await asker.status())[0]!));
    console.log(`at ${Date.now()} ${nodes.map(({ applied = -1 }) => applied).join(" ")}`);
    await Bun.sleep(100);
  }
}

process.stdin.on("end", () => process.exit(0)).resume();
await Promise.all([write(), ask()]);
