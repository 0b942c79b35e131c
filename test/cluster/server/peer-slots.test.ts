import { expect, test } from "bun:test";
import type { ConnectionInfo } from "../../../src/protocols/native/connection-info.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import type { Connection } from "../../../src/rpc/connection.ts";
import type { HelloPurpose } from "../../../src/rpc/hello.ts";
import { PeerSlots } from "../../../src/server/peer-slots.ts";

const idOf = (number: number) => number.toString(16).padStart(16, "0") as NodeId;

/** The part of a connection that the admission uses. */
class FakeConnection {
  isClosed = false;
  readonly hello = {};
  readonly context: Partial<ConnectionInfo>;

  constructor(nodeId: NodeId, purpose: HelloPurpose) {
    this.context = purpose === "form" ? { purpose } : { purpose, peer: nodeId };
  }

  close(): void {
    this.isClosed = true;
  }
}

function come(
  admission: PeerSlots,
  nodeId: NodeId,
  purpose: HelloPurpose,
  isMember: boolean,
  isAdmitted = () => true,
) {
  const connection = new FakeConnection(nodeId, purpose);
  const applicant = { nodeId, purpose, isMember, isAdmitted };
  const problem = admission.admit(connection as unknown as Connection<ConnectionInfo>, applicant, 8);
  const go = () => admission.gone(connection as unknown as Connection<ConnectionInfo>);
  return { connection, problem, go };
}

test("only the newest three control connections of a node stay open", () => {
  const admission = new PeerSlots();
  const all = Array.from({ length: 5 }, () => come(admission, idOf(1), "control", true));
  expect(all.map(({ problem }) => problem)).toEqual(new Array(5).fill(undefined));
  expect(all.map(({ connection }) => connection.isClosed)).toEqual([true, true, false, false, false]);
  expect(come(admission, idOf(1), "bulk", true).connection.isClosed).toBe(false);
  all[2]!.go();
  come(admission, idOf(1), "control", true);
  expect(all[3]!.connection.isClosed).toBe(false);
});

test("even many processes that are not admitted close no connection of the admitted process", () => {
  const admission = new PeerSlots();
  const own = [1, 2, 3].map(() => come(admission, idOf(1), "control", true));
  const copies = Array.from({ length: 9 }, () => come(admission, idOf(1), "control", true, () => false));
  expect(own.map(({ connection }) => connection.isClosed)).toEqual([false, false, false]);
  expect(copies.filter(({ connection }) => !connection.isClosed)).toHaveLength(2);
});

test("that holds for a connection that was opened before its process was admitted", () => {
  const admission = new PeerSlots();
  let isAdmitted = false;
  const own = come(admission, idOf(1), "control", true, () => isAdmitted);
  isAdmitted = true;
  for (let copy = 0; copy < 9; copy++) come(admission, idOf(1), "control", true, () => false);
  expect(own.connection.isClosed).toBe(false);
});

test("nodes that are not members share a few connections, and members still find places", () => {
  const admission = new PeerSlots();
  const strangers = Array.from({ length: 9 }, (_, at) => come(admission, idOf(at), "control", false));
  expect(strangers.map(({ problem }) => problem).filter((problem) => problem !== undefined)).toEqual([
    "8 connections of nodes that are not members are open already",
  ]);
  expect(come(admission, idOf(99), "control", true).problem).toBeUndefined();
  strangers[0]!.go();
  expect(come(admission, idOf(98), "bulk", false).problem).toBeUndefined();
});

test("at most sixteen servers may ask about forming a cluster", () => {
  const admission = new PeerSlots();
  const asking = Array.from({ length: 17 }, () => come(admission, idOf(1), "form", false));
  expect(asking.filter(({ problem }) => problem !== undefined)).toHaveLength(1);
  asking[0]!.go();
  expect(come(admission, idOf(1), "form", false).problem).toBeUndefined();
});
