/**
 * bun-net.real.test.ts runs this program. The handler with the name in the argument throws an exception, which must end
 * the process.
 */
import { BunNet } from "../../../src/env/net/bun-net.ts";
import type { Socket, SocketHandler } from "../../../src/env/net/net.ts";

const where = process.argv[2];

function maybeThrow(here: string): void {
  if (here === where) throw new Error(`thrown in ${here}`);
}

function handler(isFar: boolean): SocketHandler {
  return {
    data: () => maybeThrow("data"),
    drain: () => {},
    ended: () => {},
    closed: () => {
      if (isFar) maybeThrow("closed");
    },
  };
}

const net = new BunNet();
const acceptor = net.listen("127.0.0.1", 0, () => {
  maybeThrow("accept");
  return handler(true);
});
const opened = (socket: Socket) => {
  maybeThrow("opened");
  socket.write(new Uint8Array(1));
  setTimeout(() => socket.terminate(), 20);
  return handler(false);
};
net.connect("127.0.0.1", acceptor.port, opened, () => {});
net.connect("127.0.0.1", 1, opened, () => maybeThrow("failed"));
// Only a swallowed exception lets the process live this long.
setTimeout(() => process.exit(0), 10_000);
