import { expect, test } from "bun:test";
import { TracerProvider } from "@opentelemetry/sdk-trace";
import { batchSpansMax, queuedSpansMax, SpanQueue } from "../../../src/server/tracing/span-queue.ts";
import { HeldClock } from "../../support/simulated/memory-net.ts";
import { until } from "../../support/wait.ts";
import { accept, answerWith, startReceiver } from "./receiver.ts";

// Goal: whatever a collector does, the queue stays bounded, counts what it drops, and recovers.

function queueTo({ port }) {
  const [clock, lines] = [new HeldClock(), []];
  const queue = new SpanQueue({ clock, random32: () => 1 }, { host: "127.0.0.1", port }, (_, line) =>
    lines.push(line),
  );
  const tracer = new TracerProvider({ spanProcessors: [queue] }).getTracer("test");
  const add = (count) => Array.from({ length: count }, () => tracer.startSpan("span").end());
  return { clock, lines, queue, add };
}

test.each([
  ["a huge response", answerWith(Buffer.alloc(1_000_000)), 3, "1000000 bytes"],
  ["several responses", (call) => [1, 2].map(() => call.write(Buffer.alloc(0))), 3, "more than one"],
  ["an unreadable response", answerWith(Buffer.of(0x0f)), 3, "wire type"],
  ["a long error", (call) => call.emit("error", { code: 8, details: "a\n".repeat(900) }), 3, "Exhausted"],
  ["a partial success", answerWith(Buffer.of(0x0a, 2, 0x08, 2)), 2, "rejected"],
  ["an impossible count", answerWith(Buffer.of(0x0a, 2, 0x08, 99)), 3, "rejected"],
])("%s costs only spans of its batch", async (_, answer, dropped, reason) => {
  using receiver = await startReceiver();
  const { lines, queue, add } = queueTo(receiver);
  receiver.answer = answer;
  add(3);
  await queue.forceFlush();
  receiver.answer = accept;
  add(1);
  await queue.shutdown();
  expect([queue.droppedSpans, receiver.spans().length]).toEqual([dropped, 4]);
  expect(lines).toEqual([expect.stringContaining(reason)]);
  expect(lines[0]).toMatch(/^.{1,800}$/);
});

test("a collector that hangs holds up one batch until the timeout, and the shutdown for a second", async () => {
  using receiver = await startReceiver();
  const { clock, queue, add } = queueTo(receiver);
  receiver.answer = () => {};
  add(queuedSpansMax + 5);
  expect(queue.droppedSpans).toBe(5);
  clock.run(1);
  await until("the first batch", () => receiver.requests.length === 1);
  clock.run(10_000);
  await until("the timeout", () => queue.droppedSpans === 5 + batchSpansMax);
  const stopped = queue.shutdown();
  await until("the second batch", () => receiver.requests.length === 2);
  clock.run(1_000);
  await stopped;
  expect(queue.droppedSpans).toBe(queuedSpansMax + 5);
});

test.each([
  [1, 2, 0],
  [Infinity, 5, 3],
])(
  "after UNAVAILABLE %p times, a batch is sent %p times, and %p spans are lost",
  async (failures, sent, lost) => {
    using receiver = await startReceiver();
    const { clock, queue, add } = queueTo(receiver);
    receiver.answer = (call) =>
      receiver.requests.length > failures ? accept(call) : call.emit("error", { code: 14 });
    // Only the pauses pass, so that no call times out on a slow machine.
    const after = clock.after.bind(clock);
    clock.after = (ms, run) => {
      if (ms < 10_000) setImmediate(run);
      return after(ms, run);
    };
    add(3);
    await queue.forceFlush();
    expect([receiver.spans().length, queue.droppedSpans]).toEqual([3 * sent, lost]);
    await queue.shutdown();
  },
);
