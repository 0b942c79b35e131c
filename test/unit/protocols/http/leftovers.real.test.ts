import { expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Bytes, toUtf8 } from "../../../../src/lib/bytes.ts";
import { Http1Exchange } from "../../../../src/protocols/http1/http1-exchange.ts";
import { IterationBudget } from "../../../../src/protocols/http1/iteration-budget.ts";
import { SocketStream } from "../../../../src/protocols/http1/socket-stream.ts";
import { Account } from "../../../../src/rpc/memory/ledger.ts";

// Goal: the memory of a response is counted exactly as long as it is used, and a backup leaves no file behind.

/** Returns the exchange of a client that reads only `roomBytes` bytes. `offered` has the buffers that its socket saw. */
async function exchangeWith(roomBytes: number) {
  const clock = { monotonicMs: () => 0, wallMs: () => 0, after: () => ({ cancel() {} }), soon() {} };
  const account = new Account("clients", 2 ** 30);
  const offered = new Set<ArrayBufferLike>();
  const write = (bytes: Bytes) => {
    const count = Math.min(roomBytes, bytes.length);
    roomBytes -= count;
    offered.add(bytes.buffer);
    return count;
  };
  const socket = { remote: "client", write, shutdown() {}, terminate() {} };
  const stream = new SocketStream(socket, { clock, account, use() {}, rest() {}, gone() {} });
  const exchange = new Http1Exchange(stream, clock, new IterationBudget(clock));
  stream.data(toUtf8("GET / HTTP/1.1\r\nHost: a\r\n\r\n"));
  await exchange.readHead();
  return { exchange, account, offered };
}

test.each([0, 5000])(
  "a large value is in memory once, and counted, if its client reads only %d bytes",
  async (bytes) => {
    const { exchange, account, offered } = await exchangeWith(bytes);
    const body = new Uint8Array(1_000_000);
    void exchange.respond({ status: 200, headers: {}, body });
    await new Promise((resolve) => setImmediate(resolve));
    const copies = [...offered].filter((each) => each !== body.buffer && each.byteLength >= body.length);
    expect(copies.length).toBe(0);
    expect(account.bytes).toBeWithin(body.length, body.length + 1000);
  },
);

test("an idle connection does not count the memory of its last streamed response", async () => {
  const { exchange, account } = await exchangeWith(5000);
  await exchange.respond({ status: 200, headers: {}, body: async () => exchange.hold(1_000_000) });
  expect(account.bytes).toBe(0);
});

test("a process that exits during a backup removes the temporary directory", async () => {
  const directory = mkdtempSync(`${tmpdir()}/kvraft-exit-`);
  const program = `
    import { saveInThread } from "${import.meta.dir}/../../../../src/backup/download.ts";
    const host = { dataDir: "${directory}", build: { version: "0" } };
    await saveInThread({ bytes: 0, [Symbol.asyncIterator]: () => process.exit(7) }, host, new AbortController().signal);`;
  const status = await Bun.spawn([process.execPath, "-e", program]).exited;
  const left = readdirSync(directory);
  rmSync(directory, { recursive: true });
  expect([status, left]).toEqual([7, []]);
}, 60_000);
