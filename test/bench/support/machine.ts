/**
 * Measures the disk and the loopback network without a database. Run as a program, this file is the other side of the
 * connection: `machine.ts PORT REQUEST_BYTES REPLY_BYTES [DIR]`. With a directory, it syncs a write before each reply.
 */
import { closeSync, fdatasyncSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { Socket, SocketHandler } from "bun";
import { Latencies } from "../../../src/cli/bench/latencies.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { track } from "../../support/processes/processes.ts";

const fileBytes = 16 * 1024 * 1024;
const measureMs = 500;

/** A file that is written full first, so that a sync has no metadata to write. */
function openLog(path: string, bytes: number) {
  const file = openSync(path, "w");
  const page = new Uint8Array(4096);
  for (let at = 0; at < fileBytes; at += page.length) writeSync(file, page);
  fdatasyncSync(file);
  const record = crypto.getRandomValues(new Uint8Array(bytes));
  let count = 0;
  return {
    append() {
      writeSync(file, record, 0, bytes, (count++ % Math.floor(fileBytes / bytes)) * bytes);
      fdatasyncSync(file);
    },
    [Symbol.dispose]: () => closeSync(file),
  };
}

async function medianMs(once: () => unknown): Promise<number> {
  const latencies = new Latencies();
  for (const endMs = performance.now() + measureMs; performance.now() < endMs;) {
    const startMs = performance.now();
    await once();
    latencies.add(performance.now() - startMs);
  }
  return latencies.summary().p50Ms;
}

/** One side of a connection with messages of fixed sizes. */
function messenger(sendBytes: number, receiveBytes: number, arrived: (socket: Socket) => void) {
  const message = new Uint8Array(sendBytes).fill(1);
  let [sent, received] = [sendBytes, 0];
  const drain = (socket: Socket) => {
    if (sent < sendBytes) sent += socket.write(message, sent, sendBytes - sent);
  };
  const handler: SocketHandler<undefined> = {
    drain,
    data(socket, chunk) {
      received = (received + chunk.length) % receiveBytes;
      if (received === 0) arrived(socket);
    },
  };
  const send = (socket: Socket) => {
    sent = 0;
    drain(socket);
  };
  return { handler, send };
}

export async function syncedWriteMs(directory: string, bytes: number): Promise<number> {
  using log = openLog(join(directory, "near.log"), bytes);
  return await medianMs(log.append);
}

/** The time of a request to another process. With `directory`, that process writes and syncs the request there. */
export async function roundTripMs(requestBytes: number, replyBytes: number, directory = ""): Promise<number> {
  const port = freePorts(1)[0]!;
  const command = [process.execPath, import.meta.path, port, requestBytes, replyBytes, directory];
  await using child = track(Bun.spawn(command.map(String)));
  await child.stdout.getReader().read();
  let reply = Promise.withResolvers<void>();
  const { handler, send } = messenger(requestBytes, replyBytes, () => reply.resolve());
  using socket = await Bun.connect({ hostname: "127.0.0.1", port, socket: handler });
  return await medianMs(() => {
    reply = Promise.withResolvers();
    send(socket);
    return reply.promise;
  });
}

if (import.meta.main) {
  const [port, requestBytes, replyBytes, directory] = process.argv.slice(2);
  const log = directory ? openLog(join(directory, "far.log"), Number(requestBytes)) : undefined;
  const side = messenger(Number(replyBytes), Number(requestBytes), (socket) => {
    log?.append();
    side.send(socket);
  });
  Bun.listen({ hostname: "127.0.0.1", port: Number(port), socket: side.handler });
  console.log("listening");
}
