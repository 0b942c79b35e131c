// The rules of `Socket` in src/env/net/net.ts, for the sockets of Node.js. These tests run only there.
import { expect, test } from "bun:test";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket as RawSocket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { realClientEnv } from "../../../../src/env/client-env.ts";
import type { Socket, SocketHandler } from "../../../../src/env/net/net.ts";

function connect(port: number, handler: SocketHandler): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const opened = (socket: Socket) => {
      resolve(socket);
      return handler;
    };
    realClientEnv().net.connect("localhost", port, opened, (reason) => reject(new Error(reason)));
  });
}

async function pair() {
  const server = createServer({ allowHalfOpen: true }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const told: string[] = [];
  const handler: SocketHandler = {
    data: (bytes) => told.push(`${bytes.constructor.name} ${bytes}`),
    drain: () => {},
    ended: () => told.push("ended"),
    closed: (reason) => told.push(reason),
  };
  const [[far], near] = await Promise.all([once(server, "connection"), connect(port, handler)]);
  server.close();
  const events = async (count: number) => {
    while (told.length < count) await sleep(1);
    return told;
  };
  return { near, far: far as RawSocket, handler, events };
}

test("a socket takes only a part of 32 MiB at a time, and keeps no reference to the bytes", async () => {
  const { near, far, handler } = await pair();
  const wanted = Buffer.alloc(32 * 1024 * 1024, "seven..");
  const bytes = new Uint8Array(wanted);
  let sent = 0;
  const write = () => {
    const count = near.write(bytes, sent);
    bytes.fill(0, sent, sent + count);
    sent += count;
    if (sent === bytes.length) near.shutdown();
    return count;
  };
  while (write() > 0);
  expect(sent).toBeLessThan(bytes.length);
  handler.drain = write;
  expect(Buffer.concat(await far.toArray()).equals(wanted)).toBe(true);
});

test("after shutdown, the bytes of the other side still arrive", async () => {
  const { near, far, events } = await pair();
  near.shutdown();
  await once(far.resume(), "end");
  far.end(Uint8Array.of(7));
  expect(await events(2)).toEqual(["Uint8Array 7", "the connection is closed"]);
});

test("a paused socket tells neither bytes nor the end until it resumes", async () => {
  const { near, far, events } = await pair();
  near.pause!();
  await once(far.end(Uint8Array.of(7)), "finish");
  near.write(Uint8Array.of(1));
  await once(far, "data");
  expect(await events(0)).toEqual([]);
  near.resume!();
  expect(await events(2)).toEqual(["Uint8Array 7", "ended"]);
  near.shutdown();
});

test("terminate resets the connection, and the socket takes no more bytes", async () => {
  const { near, far, events } = await pair();
  near.terminate();
  near.terminate();
  near.shutdown();
  expect(near.write(Uint8Array.of(1))).toBe(-1);
  expect((await once(far, "error"))[0].code).toBe("ECONNRESET");
  expect(await events(1)).toEqual(["the connection is closed"]);
});

test("terminate right after shutdown closes the socket", async () => {
  const { near, far, events } = await pair();
  near.shutdown();
  near.terminate();
  expect(await events(1)).toEqual(["the connection is closed"]);
  far.destroy();
});

test("a reset by the other side is the reason of the end, and no exception", async () => {
  const { far, events } = await pair();
  far.resetAndDestroy();
  expect(await events(1)).toEqual(["the other side reset the connection"]);
});
