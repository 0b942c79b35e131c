/** Goal: a socket keeps the promises of net.ts after its upgrade to TLS. */
import { afterAll, expect, test } from "bun:test";
import { TlsFiles } from "../../../src/env/crypto/tls-files.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import type { Socket, SocketHandler } from "../../../src/env/net/net.ts";
import { type CertificateFiles, TestCa } from "../../support/certificates.ts";
import { until } from "../../support/wait.ts";
import { host, Stage } from "./stage.ts";

const stage = new Stage();
afterAll(() => stage.close());
const ca = await TestCa.make(stage.directory);
const own = await ca.server();
const chunk = new Uint8Array(100_000);

/** One end of a connection. It counts the bytes that arrive. */
class End implements SocketHandler {
  socket!: Socket;
  received = 0;
  left = 0;
  isEnded = false;
  isClosed = false;
  rejection: string | undefined;

  /** Sends this many bytes, and then ends the stream. */
  send(count: number): void {
    this.left = count;
    this.drain();
  }

  drain(): void {
    while (this.left > 0) {
      const wanted = Math.min(this.left, chunk.length);
      const count = this.socket.write(chunk, 0, wanted);
      this.left -= Math.max(0, count);
      if (count < wanted) return;
    }
    this.socket.shutdown();
  }

  data(bytes: Uint8Array): void {
    this.received += bytes.length;
  }

  ended(): void {
    this.isEnded = true;
  }

  closed(): void {
    this.isClosed = true;
  }
}

async function connect(files: Partial<CertificateFiles>): Promise<[dialler: End, listener: End]> {
  const [net, dialler, listener] = [new BunNet(), new End(), new End()];
  const acceptor = net.listen(host, 0, (socket) => {
    socket.acceptTls!(new TlsFiles({ ...own, clientAuth: "required" }).context, (text) => {
      listener.rejection = text;
    });
    return Object.assign(listener, { socket });
  });
  net.connect(
    host,
    acceptor.port,
    (socket) => {
      socket.startTls!(new TlsFiles(files).context, host, () => {});
      return Object.assign(dialler, { socket });
    },
    () => {},
  );
  await until("the handshake is over", () => listener.rejection ?? listener.socket?.isEncrypted);
  acceptor.close();
  return [dialler, listener];
}

test("a paused reader blocks the writer, the end loses no byte, and the answer after it arrives", async () => {
  const [dialler, listener] = await connect(own);
  const count = 40_000_000;
  listener.socket.pause!();
  dialler.send(count);
  await Bun.sleep(50);
  expect(dialler.left).toBeGreaterThan(0);
  expect(listener.received).toBeLessThan(1_000_000);
  listener.socket.resume!();
  await until("the stream has ended", () => listener.isEnded);
  listener.send(count);
  await until("both are closed", () => dialler.isClosed && listener.isClosed);
  expect([dialler.received, listener.received]).toEqual([count, count]);
});

test("terminate closes both ends, also while the buffers are full", async () => {
  const [dialler, listener] = await connect(own);
  dialler.socket.pause!();
  listener.send(40_000_000);
  listener.socket.terminate();
  await until("the listener is closed", () => listener.isClosed);
  dialler.socket.resume!();
  await until("the dialler knows", () => dialler.isClosed || dialler.isEnded);
  dialler.socket.terminate();
});

test("the bytes of a rejected client never reach the handler, also if the connection stays open", async () => {
  const [dialler, listener] = await connect({ ca: ca.ca });
  dialler.send(1000);
  await until("the stream has ended", () => listener.isEnded);
  listener.socket.terminate();
  expect([listener.received, listener.socket.isEncrypted]).toEqual([0, false]);
});
