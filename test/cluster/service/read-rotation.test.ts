import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import type { ClientConnection } from "../../../src/service/caller.ts";
import { ReadRotation } from "../../../src/service/read-rotation.ts";

/** The part of a connection that the rotation uses. */
class FakeConnection {
  isOpen = true;
  isFull = false;

  isBacklogged(): boolean {
    return this.isFull;
  }
}

interface Read {
  readonly source: ClientConnection;
  readonly key: Uint8Array;
}

class Scene {
  readonly answered: string[] = [];
  /** The length of the values whose keys begin with this letter. */
  bytes: Record<string, number> = {};
  readonly rotation = new ReadRotation<Read>(({ key }) => {
    const name = String.fromCharCode(...key);
    this.answered.push(name);
    return this.bytes[name[0]!] ?? 1;
  });

  add(reads: Read[]): void {
    for (const read of reads) this.rotation.add(read);
  }

  reads(name: string, connection: FakeConnection, count: number): Read[] {
    return Array.from({ length: count }, (_, at) => ({
      source: connection,
      key: toUtf8(`${name}${at}`),
    }));
  }

  hasRoomAgain(connection: FakeConnection): void {
    connection.isFull = false;
    this.rotation.hasRoomAgain(connection);
  }

  /** Answers reads until at least `count` of them have an answer. */
  answer(count = Number.POSITIVE_INFINITY): string {
    const before = this.answered.length;
    this.rotation.answer(() => this.answered.length - before < count);
    return this.answered.slice(before).join(" ");
  }
}

test("a client with many reads delays another client by a few reads only", () => {
  const scene = new Scene();
  const [a, b] = [new FakeConnection(), new FakeConnection()];
  scene.add(scene.reads("a", a, 1_000));
  scene.answer(1);
  scene.add(scene.reads("b", b, 1));
  expect(scene.rotation.count).toBe(1_001 - 16);
  scene.answer();
  expect(scene.answered.indexOf("b0")).toBe(32);
  expect(scene.answered.filter((name) => name !== "b0")).toEqual(
    Array.from({ length: 1_000 }, (_, at) => `a${at}`),
  );
  expect(scene.rotation.count).toBe(0);
});

test("one large read takes a whole turn of its connection", () => {
  const scene = new Scene();
  scene.bytes = { a: 900_000 };
  scene.add(scene.reads("a", new FakeConnection(), 3));
  scene.add(scene.reads("b", new FakeConnection(), 3));
  expect(scene.answer()).toBe("a0 b0 b1 b2 a1 a2");
});

test("reads of a client that does not read its answers are parked until it has read them", () => {
  const scene = new Scene();
  const [a, b] = [new FakeConnection(), new FakeConnection()];
  const { rotation } = scene;
  a.isFull = true;
  scene.add([...scene.reads("a", a, 2), ...scene.reads("b", b, 1), ...scene.reads("c", a, 1)]);
  expect(scene.answer()).toBe("b0");
  expect(rotation.count).toBe(0);
  scene.add([...scene.reads("d", a, 1), ...scene.reads("e", b, 1)]);
  expect([scene.answer(), rotation.count]).toEqual(["e0", 0]);
  scene.hasRoomAgain(a);
  expect(rotation.count).toBe(4);
  expect(scene.answer()).toBe("a0 a1 c0 d0");
  // A repeated call changes nothing, and neither does a call for a connection without reads.
  scene.hasRoomAgain(a);
  scene.hasRoomAgain(new FakeConnection());
  expect([scene.answer(), rotation.count]).toEqual(["", 0]);
});

test("a client that stops reading in the middle of its answers gets the other answers later, in order", () => {
  const scene = new Scene();
  const a = new FakeConnection();
  scene.add(scene.reads("a", a, 40));
  scene.answer(1);
  a.isFull = true;
  expect(scene.answer()).toBe("");
  scene.hasRoomAgain(a);
  scene.answer();
  expect(scene.answered).toEqual(Array.from({ length: 40 }, (_, at) => `a${at}`));
});

test("reads of a connection that is closed or closing get no answer", () => {
  const scene = new Scene();
  const [a, b, c] = [new FakeConnection(), new FakeConnection(), new FakeConnection()];
  const { rotation } = scene;
  b.isFull = true;
  for (const [name, each] of Object.entries({ a, b, c })) scene.add(scene.reads(name, each, 20));
  scene.answer(1);
  scene.answer(1);
  for (const each of [a, b]) rotation.left(each);
  scene.hasRoomAgain(b);
  c.isOpen = false;
  expect(scene.answer()).toBe("");
  expect(rotation.count).toBe(0);
});

test("takeAll() returns all reads without an answer, also the parked ones, and none is left", () => {
  const scene = new Scene();
  const [a, b] = [new FakeConnection(), new FakeConnection()];
  const { rotation } = scene;
  b.isFull = true;
  scene.add(scene.reads("b", b, 2));
  scene.add(scene.reads("a", a, 20));
  scene.answer(16);
  const names = rotation.takeAll().map(({ key }) => String.fromCharCode(...key));
  expect(names.sort()).toEqual(["a16", "a17", "a18", "a19", "b0", "b1"]);
  expect(rotation.count).toBe(0);
  scene.add(scene.reads("c", a, 1));
  expect(scene.answer()).toBe("c0");
});

test("the rotation keeps no memory for connections that were served", () => {
  const scene = new Scene();
  for (let round = 0; round < 3; round++) {
    const connections = Array.from({ length: 3_000 }, () => new FakeConnection());
    for (const each of connections) scene.add(scene.reads("a", each, 20));
    while (scene.rotation.count > 0) scene.answer(1_000);
  }
  expect(scene.answered).toHaveLength(180_000);
});
