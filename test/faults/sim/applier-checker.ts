/** Checks the invariants of `src/replica/applier.ts` after each iteration of each node. A failed check ends the run. */
import { Store } from "../../../src/leveldb/store.ts";
import { assert } from "../../../src/lib/assert.ts";
import { Node } from "../../../src/server/node.ts";
import { wrap } from "./wrap.ts";

/** What the last iteration has left, by the store of the node. */
const seen = new WeakMap();

wrap(Store, "seal", function (seal, id, ...rest) {
  const last = seen.get(this);
  if (last !== undefined) {
    const { machine, driver } = last.replica;
    assert(!machine.isWriting, "a memtable is sealed only between two revisions");
    assert(id.index <= driver.applied.index, "only applied entries are sealed");
    assert(id.index >= last.sealed, "the sealed index never falls");
    last.sealed = id.index;
  }
  return seal.call(this, id, ...rest);
});

wrap(Node, "iterationEnds", function (iterationEnds) {
  const { replica } = this;
  const { store, persister, driver } = replica;
  const { applied, commitIndex, applier } = driver;
  const last = seen.get(store) ?? { replica, applied, sealed: 0, wasInstalling: false };
  assert(applied.index >= last.applied.index, "the applied index never falls");
  assert(applied.term >= last.applied.term, "the terms of applied entries never fall");
  assert(applied.index <= commitIndex, "only committed entries are applied");
  if (last.wasInstalling && applier.isInstalling)
    assert(applied.index === last.applied.index, "no entry is applied while a snapshot replaces the state");
  // The store has a snapshot a moment before the applier goes on from it.
  if (!applier.isInstalling) assert(store.applied.index <= applied.index, "only applied entries are flushed");
  assert(persister.firstIndex <= store.applied.index + 1, "the log drops only flushed entries");
  seen.set(store, Object.assign(last, { applied, wasInstalling: applier.isInstalling }));
  iterationEnds.call(this);
});
