import {
  clientEndsOf,
  type KVClient,
  type KVClientOptions,
  makeKVClient,
} from "../../src/client/kv-client.ts";
import { toUtf8 } from "../../src/lib/bytes.ts";
import { ByteReader } from "../../src/lib/codec.ts";
import type { ClientEnd } from "../../src/rpc/client-end.ts";
import { method } from "../../src/rpc/method.ts";
import { decodeAnswerHead } from "../../src/rpc/reply.ts";
import { encodeRequestHead } from "../../src/rpc/request.ts";
import { statusNumber } from "../../src/wire/result-status.ts";

/** Reads from exactly one node. Each read is sent once, and is never sent to another node. */
export class DirectReads {
  readonly #end: ClientEnd;
  /** Makes no calls. It gives the connection its TLS and its login. */
  readonly #client: KVClient;

  constructor(port: number, options: KVClientOptions = {}) {
    this.#end = clientEndsOf([{ host: "127.0.0.1", port }])[0]!;
    this.#client = makeKVClient([this.#end], options);
  }

  /** Returns the value, or undefined when the node did not send it in time. */
  async get(key: string, timeoutMs: number): Promise<string | undefined> {
    const result = await this.#end.call(
      method.get,
      (body) => {
        encodeRequestHead(body, timeoutMs);
        body.u8(0);
        body.bytes(toUtf8(key));
      },
      timeoutMs,
    );
    if (!result.ok) return undefined;
    const reader = new ByteReader(result.body);
    if (reader.u8() !== statusNumber("OK")) return undefined;
    decodeAnswerHead(reader);
    return Buffer.from(reader.bytes()).toString();
  }

  close(): Promise<void> {
    return this.#client.close();
  }
}
