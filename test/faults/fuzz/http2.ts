/** Conversations of HTTP/2 with random frames and changed bytes. The result must not depend on how the bytes are cut. */

import {
  credit,
  DATA,
  frame,
  greeting,
  HEADERS,
  parseFrames,
  requestBlock,
  setting,
} from "../../support/http2-frames.ts";
import { EchoServer } from "../../unit/protocols/http2/echo-server.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";

const compressed = Buffer.from("828684418cf1e3c2e5f23a6ba0ab90f4ff", "hex");

export const http2Target: FuzzTarget = {
  name: "http2",
  run(prng) {
    let last = -1;
    const noise = () =>
      Buffer.from(
        Array.from({ length: prng.pick([0, 4, 5, 6, 8, 40]) }, () => prng.pick([0, 1, prng.int(0, 255)])),
      );
    const known = () => 2 * prng.int(0, last >> 1) + 1;
    const open = () => {
      last += 2;
      return frame(HEADERS, prng.pick([4, 4, 5]), last, prng.pick([compressed, requestBlock("/")]));
    };
    const kinds = [
      open,
      () => frame(DATA, prng.int(0, 1), known(), noise()),
      () => credit(known(), prng.int(0, 50)),
      () => setting(4, prng.int(0, 50)),
    ];
    const odd = () =>
      frame(prng.int(0, 10), prng.pick([0, 1, 4, 8, 44, 255]), prng.pick([0, known(), last + 2]), noise());
    const bytes = Buffer.concat([
      greeting,
      open(),
      ...Array.from({ length: 20 }, () => (prng.chance(1, 10) ? odd : prng.pick(kinds))()),
    ]);
    for (let count = prng.int(0, 2); count > 0; count--)
      bytes[prng.int(0, bytes.length - 1)] = prng.int(0, 255);
    const [whole, cut] = [new EchoServer(), new EchoServer()];
    whole.receive(bytes);
    for (let at = 0, step = prng.int(1, 30); at < bytes.length; at += step)
      cut.receive(bytes.subarray(at, at + step));
    const output = whole.produce();
    ensure(output.equals(cut.produce()), "the cuts do not matter");
    ensure(
      parseFrames(output).reduce((sum, { payload }) => sum + 9 + payload.length, 0) === output.length,
      "the output is whole frames",
    );
    whole.session.close();
    ensure(whole.openCount === 0, "each stream is closed once");
  },
};
