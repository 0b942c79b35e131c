import { expect, test } from "bun:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { Prng } from "../../../src/env/prng.ts";
import { decode } from "../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { descriptorOf } from "../../../src/etcd-format/wire/json.ts";
import { messages } from "../../../src/etcd-format/wire/schema.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import { repetitions } from "../../support/repetitions.ts";
import { randomValue } from "./random-message.ts";

// Goal: our codec and @bufbuild/protobuf read each other's bytes alike, also joined and corrupt ones.

const seed = Number(process.env["SEED"] ?? 20_261_227);

test(`the codec agrees with @bufbuild/protobuf (seed ${seed})`, () => {
  const prng = new Prng(seed);
  for (const name of Object.keys(messages)) {
    const type = descriptorOf(name);
    const canonical = (draft) => toBinary(type, create(type, draft));
    const read = (bytes) => toBinary(type, fromBinary(type, bytes, { readUnknownFields: false }));
    for (let round = 0; round < repetitions(40, 2000); round++) {
      const drafts = [0, 1].map(() => randomValue(prng, name, 0));
      expect(read(encode(name, drafts[0])), name).toEqual(canonical(drafts[0]));
      const joined = new Uint8Array(Buffer.concat(drafts.map(canonical)));
      expect(canonical(decode(name, joined)), name).toEqual(read(joined));
      joined[prng.int(0, Math.min(joined.length, 60))] = prng.int(0, 255);
      try {
        expect(canonical(decode(name, joined)), name).toEqual(read(joined));
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
      }
    }
  }
});

test("a number has the bytes of the same bigint", () => {
  for (const count of [1, 127, 128, 2 ** 31, 2 ** 32, 2 ** 35 + 7, 2 ** 53 - 1, -1, -(2 ** 40)])
    expect(encode("RangeResponse", { count })).toEqual(encode("RangeResponse", { count: BigInt(count) }));
});

test("a message of each size keeps its bytes while later ones are encoded", () => {
  const type = descriptorOf("RangeResponse");
  const drafts = Array.from({ length: 2100 }, (_, size) => ({
    header: { revision: 300n },
    kvs: [{ value: new Uint8Array(size).fill(size) }],
  }));
  const encoded = drafts.map((draft) => encode("RangeResponse", draft));
  expect(encoded).toEqual(drafts.map((draft) => toBinary(type, create(type, draft))));
});
