import type { Prng } from "../../../src/env/prng.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { encodeRefusal } from "../../../src/rpc/reply.ts";
import { eventKinds } from "../../../src/wire/history/event.ts";
import {
  type EventPage,
  encodeEventPage,
  noticeType,
  type WatchOrder,
} from "../../../src/wire/history/watch-messages.ts";
import { statusNumber } from "../../../src/wire/result-status.ts";
import { randomBytes, randomNumber } from "./mutate.ts";
import { encoded, randomRefusal } from "./values.ts";

export function randomOrders(prng: Prng): WatchOrder[] {
  return Array.from({ length: prng.int(0, 4) }, () => {
    const [type, id] = [prng.pick(["open", "resume", "progress", "close"] as const), randomNumber(prng)];
    if (type !== "open") return { type, id };
    const range = { start: randomBytes(prng, 10), end: prng.pick([undefined, randomBytes(prng, 10)]) };
    const selection = {
      kinds: eventKinds.filter(() => prng.chance(1, 2)),
      withPrevious: prng.chance(1, 2),
      range,
    };
    return { type, id, from: randomNumber(prng), selection };
  });
}

export function randomEventPage(prng: Prng): EventPage {
  let revision = prng.u32();
  const record = () => ({
    value: randomBytes(prng, 30),
    created: prng.int(1, 999),
    modified: revision,
    count: randomNumber(prng),
  });
  const events = Array.from({ length: prng.int(0, 4) }, () => {
    const kind = prng.pick(eventKinds);
    revision += prng.int(0, 2);
    return {
      kind,
      revision,
      key: randomBytes(prng, 10),
      record: kind === "put" ? record() : undefined,
      previous: prng.pick([undefined, record()]),
    };
  });
  return { upTo: revision, events };
}

export function randomNotice(prng: Prng): Bytes {
  return encoded((writer) => {
    const type = prng.pick(Object.values(noticeType));
    writer.u8(type);
    if (type === noticeType.page) writer.varint(1);
    writer.varint(randomNumber(prng));
    if (type === noticeType.page) encodeEventPage(writer, randomEventPage(prng));
    if (type === noticeType.end) encodeRefusal(writer, statusNumber("ErrCompacted"), randomRefusal(prng));
  });
}
