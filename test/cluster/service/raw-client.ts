import { type Bytes, emptyBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, type ByteWriter } from "../../../src/lib/codec.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { type AnswerHead, decodeAnswerHead, decodeRefusal } from "../../../src/rpc/reply.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { encodeRangeRead, type RangeRead } from "../../../src/wire/range-read.ts";
import { isDecided, type Status, statusOf } from "../../../src/wire/result-status.ts";
import type { Machine, World } from "../../support/simulated/world.ts";

export interface RawReply {
  /** The status of the reply, "lost" or "deadline". Undefined until then. */
  status: Status | "lost" | "deadline" | undefined;
  value: string | undefined;
  text: string;
  /** What follows the head of an answer. */
  payload: Bytes;
  revision: number;
  ageMs: AnswerHead["ageMs"];
  /** Only in the refusal ErrCompacted. */
  oldestRevision: number | undefined;
  /** Only in a refusal: whether the command may be applied all the same. */
  wasProposed?: boolean;
}

/** Sends one request to one server and returns its reply. It does not search for the leader, and does not retry. */
export class RawClient {
  readonly #end: ClientEnd;

  constructor(world: World, machine: Machine, { level }: { level?: number } = { level: supportedLevel }) {
    const hello = makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client", level });
    this.#end = new ClientEnd(world, machine.address, hello);
  }

  get serverTimeMs(): number {
    return this.#end.serverTimeMs;
  }

  get(key: string): RawReply {
    return this.call(method.get, 5000, (body) => {
      body.u8(0);
      body.bytes(toUtf8(key));
    });
  }

  put(key: string, value: string, session?: LogCommand["session"], remainingMs = 5000): RawReply {
    return this.call(method.put, remainingMs, (body) =>
      encodeCommand(body, {
        type: "put",
        timeMs: 0,
        session,
        ...nobody,
        key: toUtf8(key),
        value: toUtf8(value),
      }),
    );
  }

  /** Sends an encoded command, which may be malformed. */
  propose(command: Bytes, options = 0): RawReply {
    return this.call(method.propose, 5000, (body) => body.raw(command), options);
  }

  /** Asks for one page. */
  range(read: Partial<RangeRead>, options = 0): RawReply {
    const all: RangeRead = {
      ...{ reads: "records", isReverse: false, revision: 0, limit: 0, bytesMax: 0 },
      keys: { start: emptyBytes, end: undefined },
    };
    return this.call(method.range, 5000, (body) => encodeRangeRead(body, { ...all, ...read }), options);
  }

  /** Waits 5 s for the reply, for any deadline in the request. `options` are the bit flags of the request's head. */
  call(number: number, remainingMs: number, write: (body: ByteWriter) => void, options = 0): RawReply {
    const reply: RawReply = {
      ...{ status: undefined, value: undefined, text: "" },
      ...{ payload: emptyBytes, revision: 0, ageMs: undefined, oldestRevision: undefined },
    };
    const encode = (body: ByteWriter) => {
      encodeRequestHead(body, remainingMs, options);
      write(body);
    };
    void this.#end.call(number, encode, 5000).then((result) => {
      if (!result.ok) {
        reply.status = result.reason === "deadline" ? "deadline" : "lost";
        reply.text = result.text;
        return;
      }
      const reader = new ByteReader(result.body);
      const status = statusOf(reader.u8())!;
      reply.status = status;
      if (!isDecided(status)) {
        const { text, oldestRevision, wasProposed } = decodeRefusal(reader);
        Object.assign(reply, { text, oldestRevision, wasProposed });
      } else {
        Object.assign(reply, decodeAnswerHead(reader));
        if (number === method.propose || number === method.range || number === method.watch)
          reply.payload = reader.rest();
        else if (reader.remaining > 0) {
          reply.payload = result.body.subarray(reader.offset);
          reply.value = fromUtf8(reader.bytes());
        }
      }
    });
    return reply;
  }

  close(): Promise<void> {
    return this.#end.close();
  }
}
