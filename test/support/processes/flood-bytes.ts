// What the floods send: to the binary (floods.ts), and to servers in virtual time.

import { type Bytes, concatBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import type { ByteWriter } from "../../../src/lib/codec.ts";
import { frameKind } from "../../../src/rpc/frame.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { hangMs } from "../wait.ts";
import { frame } from "./stranger.ts";

export const bursts: Record<
  string,
  [count: number, number: number, write: (body: ByteWriter, id: number) => void]
> = {
  gets: [
    60_000,
    method.get,
    (body) => {
      body.u8(0);
      body.text("key");
    },
  ],
  puts: [
    15_000,
    method.put,
    (body, id) =>
      encodeCommand(body, {
        ...{ type: "put", timeMs: 0, session: undefined, ...nobody },
        ...{ key: toUtf8(`k${id % 100}`), value: toUtf8("v") },
      }),
  ],
  "status requests": [10_000, method.status, () => {}],
  "requests for members": [10_000, method.members, () => {}],
  "reads of no snapshot": [
    20_000,
    method.readSnapshot,
    (body) => {
      body.varint(1);
      body.varint(1);
    },
  ],
  "requests that cannot be read": [40_000, 77, (body) => body.raw(new Uint8Array(20).fill(0xff))],
};

export function burstOf(count: number, number: number, write: (body: ByteWriter, id: number) => void): Bytes {
  const all: Bytes[] = [];
  for (let id = 1; id <= count; id++)
    all.push(
      frame(
        frameKind.request,
        number,
        (body) => {
          encodeRequestHead(body, hangMs);
          write(body, id);
        },
        id,
      ),
    );
  return concatBytes(all);
}

/** The hellos and bytes of connections that pose as twelve unknown nodes, and as the member `memberId`. */
export function peerFloods(clusterId: string, memberId: string, count: number) {
  const start = { boot: { number: 1, id: "00000000000000fe" }, term: 1, index: 1 };
  const askBoots = frame(frameKind.message, method.boots, (body) => body.raw(new Uint8Array([1, 0])), 0);
  const bytes = {
    control: concatBytes(Array(count).fill(askBoots)),
    bulk: burstOf(count, method.readSnapshot, (body) => body.raw(new Uint8Array([1, 1]))),
  };
  return [...Array.from({ length: 12 }, (_, id) => `00000000000000${10 + id}`), memberId].flatMap((nodeId) =>
    ["control", "bulk"].map((purpose) => ({
      fields: { clusterId, role: "peer", start, nodeId, purpose },
      bytes: bytes[purpose],
    })),
  );
}
