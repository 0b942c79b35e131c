// This application stores items on shelves. For each item it also writes an index key, `shelves/SHELF/NAME`, so that it
// can list one shelf without scanning all items. One transaction changes both the item and its index key, so readers
// never see only one of the two changes. The same transaction counts the items on the shelf, so a shelf never holds
// more than three items, however many instances of the application run at once.
//
//   bun inventory.ts A apple 5    # stores five apples on the shelf A
//   bun inventory.ts B apple 4    # moves them
//   bun inventory.ts B            # lists a shelf
import { type ActiveTransaction, makeKVClientFromEnv } from "kvraft-client";
import { z } from "zod";

const Item = z.object({ shelf: z.string(), count: z.number().int().min(0) });
const itemsPerShelf = 3;

await using client = makeKVClientFromEnv();
const items = client.collection("items/", Item);
// The encoding keeps the shelf "a/b" out of the shelf "a".
const indexOf = (tx: ActiveTransaction, shelf: string) => tx.namespace(`shelves/${encodeURIComponent(shelf)}/`);

function store(name: string, item: z.input<typeof Item>): Promise<void> {
  return client.transact(async (tx) => {
    const old = await tx.collection(items).get(name);
    if (old) indexOf(tx, old.shelf).delete(name);
    const index = indexOf(tx, item.shelf);
    if ((await index.count()) >= itemsPerShelf) throw new Error(`The shelf ${item.shelf} is full`);
    index.put(name, "");
    await tx.collection(items).modify(name, (stored) => ({ ...stored, ...item }));
  });
}

// The index and the items are read at one revision, so each listed item exists.
function list(shelf: string): Promise<string[]> {
  return client.transact(async (tx) => {
    const names = (await indexOf(tx, shelf).scan().toArray()).map(({ keyText }) => keyText);
    return Promise.all(names.map(async (name) => `${name}: ${(await tx.collection(items).get(name))?.count}`));
  });
}

const [shelf = "", name, count] = process.argv.slice(2);
if (name !== undefined) await store(name, { shelf, count: Number(count) });
for (const line of await list(shelf)) console.log(line);
