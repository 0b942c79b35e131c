import { expect, test } from "bun:test";
import { once } from "node:events";
import { createServer } from "node:net";
import { Prng } from "../../../../src/env/prng.ts";
import { repetitions } from "../../../support/repetitions.ts";
import { EchoServer } from "./echo-server.ts";

// Goal: with any windows, pauses and cuts of the byte stream, Node's client gets every body back, and sees no violation.

const seeds = process.env["SEED"] ? [Number(process.env["SEED"])] : [...Array(repetitions(8, 100)).keys()];

function serve(socket, prng) {
  const flush = () => {
    while (server.session.hasOutput) socket.write(server.produce(prng.pick([1, 20_000, 300_000])));
  };
  const server = new EchoServer(() => setImmediate(flush));
  socket.setNoDelay().on("error", () => {});
  socket.on("data", (bytes) => {
    for (let at = 0; at < bytes.length;) {
      const piece = bytes.subarray(at, at + prng.pick([1, 8, 100, 20_000, 100_000]));
      at += piece.length;
      server.receive(piece);
    }
    if (server.requests.length === 0) return;
    const { stream } = prng.pick(server.requests);
    stream.pause();
    setTimeout(() => stream.resume(), prng.int(0, 5));
  });
}

test.each(seeds)("flow control against Node's client, seed %d", async (seed) => {
  const prng = new Prng(seed);
  const window = () => prng.pick([1000, 16_384, 65_535, 3_000_000]);
  const requests = Array.from({ length: 24 }, () => ({
    bytes: prng.int(0, prng.pick([0, 100, 20_000, 200_000, 2_000_000])),
    echo: String.fromCharCode(
      ...Array.from({ length: prng.int(1, 600) }, () =>
        prng.chance(1, 8) ? prng.int(33, 126) : prng.int(97, 122),
      ),
    ),
    settings: prng.chance(1, 4) && {
      initialWindowSize: window(),
      headerTableSize: prng.pick([0, 100, 65_536]),
    },
    isCancelled: prng.chance(1, 8),
    isLate: prng.chance(1, 4),
  }));
  await using listener = createServer((socket) => serve(socket, prng)).listen(0, "127.0.0.1");
  await once(listener, "listening");
  const plan = JSON.stringify({ port: listener.address().port, window: window(), requests });
  const client = Bun.spawn(
    [Bun.which("node") ?? process.execPath, `${import.meta.dir}/echo-client.mjs`, plan],
    { stderr: "pipe", timeout: 60_000 },
  );
  expect((await client.stdout.text()) + (await client.stderr.text())).toBe("24 requests\n");
});
