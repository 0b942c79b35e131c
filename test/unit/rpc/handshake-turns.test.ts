import { expect, test } from "bun:test";
import { dial } from "../../../src/rpc/dial.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

/** Dials to a server that answers only when a test refuses one of `attempts`. */
function crowd(count: number, { role = "client", tls = () => ({}), portOf = (at) => at } = {}) {
  const clock = new ManualClock();
  const [attempts, endsMs] = [new Map<number, () => void>(), [] as number[]];
  const connect = (_, port, __, failed) => {
    attempts.set(port, () => failed("nothing listens", "refused"));
    return { cancel() {} };
  };
  const env = { clock, net: { connect, credentials: { tls: tls ?? undefined } } };
  const hello = makeHello({ clusterId: noId, nodeId: noId, role, purpose: "client" });
  const dials = Array.from({ length: count }, (_, at) =>
    dial(
      env,
      { host: "db", port: portOf(at) },
      hello,
      2000,
      {},
      {},
      () => (endsMs[at] = clock.monotonicMs()),
    ),
  );
  const cancel = () => {
    for (const each of dials) each.cancel();
  };
  return { clock, attempts, endsMs, dials, [Symbol.dispose]: cancel };
}

test("the clients of a process begin 32 handshakes at once, and the next when one ends", () => {
  using all = crowd(100);
  expect(all.attempts.size).toBe(32);
  all.dials[32].cancel();
  all.attempts.get(0)();
  all.dials[1].cancel();
  expect([...all.attempts.keys()].slice(32)).toEqual([33, 34]);
});

test("a server that hangs holds a turn for 50 ms, and each deadline begins with its turn", () => {
  using all = crowd(100);
  all.clock.run(5000);
  expect([0, 31, 32, 64, 99].map((at) => all.endsMs[at])).toEqual([2000, 2000, 2050, 2100, 2150]);
});

test("the dials to a server that hangs do not keep a dial to another one waiting", () => {
  using all = crowd(1000, { portOf: (at) => (at === 999 ? 2 : 1) });
  all.clock.run(50);
  expect([...all.attempts.keys()]).toEqual([1, 2]);
});

test("a busy process keeps its turns for several iterations, however long they take", () => {
  using all = crowd(100);
  for (let iteration = 0; iteration < 5; iteration++) {
    expect(all.attempts.size).toBe(32);
    all.clock.standStill(300);
    all.clock.run(0);
  }
  expect(all.attempts.size).toBe(64);
});

test("members, and clients without TLS, dial at once", () => {
  using members = crowd(100, { role: "peer" });
  using plain = crowd(100, { tls: null });
  expect([members.attempts.size, plain.attempts.size]).toEqual([100, 100]);
});
