import { expect, test } from "bun:test";
import { connectPatienceMs, sessionIdleMsMax } from "../../../src/client/client-limits.ts";
import { LinkedList } from "../../../src/lib/linked-list.ts";
import { Call, FakeCluster, type Request } from "./fake-cluster.ts";

function puts(cluster: FakeCluster, ...pairs: string[]): Call[] {
  return pairs.map((pair) => {
    const [key, value] = pair.split("=") as [string, string];
    return new Call(cluster, cluster.client.put(key, value));
  });
}

function results(calls: readonly Call[]): string[] {
  return calls.map((call) => call.result);
}

const answer = (request: Request) => request.ok();

test("writes are sent without waiting for answers, and later requests acknowledge the results", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  const calls = puts(cluster, "a=1", "b=2", "c=3");
  await cluster.runUntil(() => server!.requests.length === 3);
  for (const request of server!.requests) request.ok();
  expect(server!.take()).toEqual(["put a=1 s1#1", "put b=2 s1#2", "put c=3 s1#3"]);
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "OK", "OK"]);
  server!.handle = answer;
  const last = new Call(cluster, cluster.client.delete("d"));
  await cluster.runUntil(() => last.isSettled);
  expect(last.result).toBe("true");
  expect(server!.requests[0]!.command!.session).toMatchObject({ sequence: 4, acknowledged: 3 });
  await cluster.close();
});

test("a server is told the time of the whole call, because the next attempt continues the write", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  new Call(cluster, cluster.client.put("a", "1", { timeoutMs: 4000 }));
  await cluster.runUntil(() => server!.requests.length === 1);
  expect(server!.requests[0]!.remainingMs).toBeWithin(3950, 4001);
  await cluster.close();
});

test("the number of writes in flight is limited", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  const calls = puts(cluster, ...Array.from({ length: 300 }, (_, at) => `k${at}=v`));
  await cluster.run(50);
  expect(server!.requests.length).toBe(256);
  server!.handle = answer;
  for (const request of server!.requests) request.ok();
  await cluster.runUntil(() => calls.every((call) => call.result === "OK"));
  expect(server!.requests.map((request) => request.sequence)).toEqual(
    Array.from({ length: 300 }, (_, at) => at + 1),
  );
  await cluster.close();
});

test("after ErrWrongLeader all writes go to the named leader, with the same numbers", async () => {
  const cluster = new FakeCluster(3);
  const [first, second, third] = cluster.servers;
  first!.handle = (request) => request.refuse("ErrWrongLeader", { leader: third!.name });
  third!.handle = answer;
  const calls = puts(cluster, "a=1", "b=2");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "OK"]);
  expect(third!.take()).toEqual(["put a=1 s1#1", "put b=2 s1#2"]);
  expect(second!.take()).toEqual([]);
  expect(puts(cluster, "c=3").length).toBe(1);
  await cluster.runUntil(() => third!.requests.length === 1);
  // A new write after a change of the connection may be that of a copy of the process.
  expect(third!.take()).toEqual(["put c=3 s2#1"]);
  await cluster.close();
});

test("a leader that is not in the configuration is used, too", async () => {
  const cluster = new FakeCluster(1);
  const { FakeServer } = await import("./fake-cluster.ts");
  const other = new FakeServer(cluster, 6000);
  cluster.servers[0]!.handle = (request) => request.refuse("ErrWrongLeader", { leader: other.name });
  other.handle = answer;
  const calls = puts(cluster, "a=1");
  await cluster.runUntil(() => calls[0]!.isSettled);
  expect(other.take()).toEqual(["put a=1 s1#1"]);
  await cluster.close();
});

test("after a change of the leader only the unanswered writes are repeated", async () => {
  const cluster = new FakeCluster(2);
  const [first, second] = cluster.servers;
  first!.handle = (request) => {
    if (request.sequence <= 2) request.ok();
    else request.refuse("CommitTimeout", { leader: second!.name });
  };
  second!.handle = answer;
  const calls = puts(cluster, "a=1", "b=2", "c=3", "d=4");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "OK", "OK", "OK"]);
  expect(second!.take()).toEqual(["put c=3 s1#3", "put d=4 s1#4"]);
  await cluster.close();
});

test("after a lost connection the same command is sent again on a new connection", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  server!.handle = (request) => (server!.hellos === 1 ? request.cut() : request.ok());
  const calls = puts(cluster, "a=1", "b=2");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "OK"]);
  expect(new Set(server!.requests.map((request) => request.text))).toEqual(
    new Set(["put a=1 s1#1", "put b=2 s1#2"]),
  );
  await cluster.close();
});

test("a write that was never proposed moves to a new session when its session has ended", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  server!.handle = answer;
  const first = puts(cluster, "a=1");
  await cluster.runUntil(() => first[0]!.isSettled);
  server!.take();
  server!.handle = (request) => {
    if (request.text.includes("s1#")) request.refuse("ErrSessionEnded");
    else request.ok();
  };
  const calls = puts(cluster, "b=2", "c=3");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "OK"]);
  expect(server!.take().slice(-2)).toEqual(["put b=2 s2#1", "put c=3 s2#2"]);
  await cluster.close();
});

test("a write that may have been applied in a session that ended is unknown, and is not repeated", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  let count = 0;
  server!.handle = (request) => request.refuse(count++ === 0 ? "CommitTimeout" : "ErrSessionEnded");
  const calls = puts(cluster, "a=1");
  await cluster.runUntil(() => calls[0]!.isSettled);
  expect(calls[0]!.result).toBe("unknown/ErrSessionEnded");
  expect(server!.take()).toEqual(["put a=1 s1#1", "put a=1 s1#1"]);
  server!.handle = answer;
  const next = puts(cluster, "b=2");
  await cluster.runUntil(() => next[0]!.isSettled);
  expect(server!.take()).toEqual(["put b=2 s2#1"]);
  await cluster.close();
});

test("when a session ends, no later call overtakes an earlier one", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  const calls = puts(cluster, "a=1", "a=2");
  await cluster.runUntil(() => server!.requests.length === 2);
  calls.push(...puts(cluster, "a=3"));
  await cluster.runUntil(() => server!.requests.length === 3);
  const [one, two, three] = server!.requests.splice(0);
  server!.handle = answer;
  // The servers have forgotten the session of all three writes. The replies say this one by one. Between two of them,
  // the program makes a fourth call.
  one!.refuse("ErrSessionEnded");
  await cluster.run(20);
  calls.push(...puts(cluster, "a=4"));
  await cluster.run(20);
  two!.refuse("ErrSessionEnded");
  await cluster.run(20);
  three!.refuse("ErrSessionEnded");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "OK", "OK", "OK"]);
  const values = server!.take().map((text) => text.slice(0, 7));
  expect(values).toEqual(["put a=1", "put a=2", "put a=3", "put a=4"]);
  await cluster.close();
});

test("later calls wait until each write of an ended session is settled", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  let round = 0;
  server!.handle = (request) => {
    if (round === 0) request.refuse("CommitTimeout");
  };
  const calls = puts(cluster, "a=1", "a=2");
  await cluster.runUntil(() => server!.requests.length === 2);
  round = 1;
  await cluster.runUntil(() => server!.requests.length === 4);
  const [one, two] = server!.requests.splice(2);
  server!.take();
  one!.refuse("ErrSessionEnded");
  await cluster.run(5);
  calls.push(...puts(cluster, "a=3"));
  await cluster.run(20);
  expect(server!.take()).toEqual([]);
  two!.refuse("ErrSessionEnded");
  server!.handle = answer;
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["unknown/ErrSessionEnded", "unknown/ErrSessionEnded", "OK"]);
  expect(server!.take()).toEqual(["put a=3 s2#1"]);
  await cluster.close();
});

test("a session that cannot be opened gets a new date from a new connection, without a busy loop", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  // The lease time has jumped by an hour since the client learned it.
  const early = new Call(cluster, cluster.client.get("x"));
  server!.handle = (request) => request.noKey();
  await cluster.runUntil(() => early.isSettled);
  const aheadMs = 3_600_000;
  server!.timeMs = () => cluster.clock.wallMs() + aheadMs;
  server!.handle = (request) => {
    const isStale = request.command!.session!.bornMs < cluster.clock.wallMs() + aheadMs - 600_000;
    if (isStale) request.refuse("ErrSessionEnded", { leader: server!.name });
    else request.ok();
  };
  const calls = puts(cluster, "a=1", "b=2");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "OK"]);
  expect(server!.hellos).toBe(2);

  server!.handle = (request) => request.refuse("ErrSessionEnded", { leader: server!.name });
  server!.take();
  const never = puts(cluster, "c=3");
  await cluster.run(6000);
  expect(never[0]!.result).toBe("not-done/Deadline");
  expect(server!.requests.length).toBeLessThan(100);
  await cluster.close();
});

test("a session with a wrong date from a follower gets the right date from the leader's refusal at once", async () => {
  for (const offMs of [61_000, -660_000]) {
    const cluster = new FakeCluster(2);
    const [follower, leader] = cluster.servers;
    const leaseMs = () => 5_000_000 + cluster.clock.monotonicMs();
    follower!.timeMs = () => leaseMs() + offMs;
    leader!.timeMs = follower!.timeMs;
    follower!.handle = (request) => request.refuse("ErrWrongLeader", { leader: leader!.name });
    leader!.handle = (request) => {
      const { bornMs } = request.command!.session!;
      const isDated = bornMs <= leaseMs() + 60_000 && bornMs >= leaseMs() - 600_000;
      if (isDated) request.ok();
      else request.refuse("ErrSessionEnded", { leader: leader!.name, timeMs: Math.floor(leaseMs()) });
    };
    const calls = puts(cluster, "a=1", "b=2");
    await cluster.runUntil(() => calls.every((call) => call.isSettled));
    expect(results(calls)).toEqual(["OK", "OK"]);
    expect(leader!.hellos).toBe(1);
    await cluster.close();
  }
});

test("a session with a date from a server without lease time never opens, so none of its writes is unknown", async () => {
  const cluster = new FakeCluster(2);
  const [stranger, leader] = cluster.servers;
  const leaseMs = () => 5_000_000 + cluster.clock.monotonicMs();
  const floorMs = 4_000_000;
  stranger!.timeMs = () => 0;
  leader!.timeMs = () => 0;
  // The server said hello some time ago. Its reply to each write says that the write may still be applied.
  const early = new Call(cluster, cluster.client.get("x"));
  stranger!.handle = (request) => request.noKey();
  await cluster.runUntil(() => early.isSettled);
  await cluster.run(3000);
  stranger!.handle = (request) =>
    request.refuse("CommitTimeout", { leader: leader!.name, wasProposed: true });
  const applied: string[] = [];
  leader!.handle = (request) => {
    if (request.command!.session!.bornMs > floorMs) {
      applied.push(request.text);
      return request.ok();
    }
    request.refuse("ErrSessionEnded", { leader: leader!.name, timeMs: Math.floor(leaseMs()) });
  };
  const calls = puts(cluster, "a=1", "b=2");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "OK"]);
  expect(applied).toEqual(["put a=1 s1#1", "put b=2 s1#2"]);
  const born = new Set(stranger!.requests.map(({ command }) => command?.session?.bornMs));
  expect(born).toEqual(new Set([undefined, 0]));
  // From now on the client knows the lease time, whatever the hello of its connection told. It needs no refusal to
  // learn the time.
  leader!.take();
  cluster.clock.run(sessionIdleMsMax + 1);
  const later = puts(cluster, "c=3");
  await cluster.runUntil(() => later[0]!.isSettled);
  expect([results(later), leader!.requests.length]).toEqual([["OK"], 1]);
  expect(leader!.requests[0]!.command!.session!.sequence).toBe(1);
  await cluster.close();
});

test("the writes behind a refused write move to a new session, in order", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  const applied: string[] = [];
  server!.handle = (request) => {
    if (request.key === "large") return request.refuse("ErrTooLarge");
    // The state machine does the same: it applies nothing behind a gap.
    if (request.text.includes("s1#") && request.sequence > 2) return request.refuse("ErrOutOfOrder");
    applied.push(request.text);
    return request.ok();
  };
  const calls = puts(cluster, "a=1", "large=!", "b=2", "c=3");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["OK", "refused/ErrTooLarge", "OK", "OK"]);
  expect(applied).toEqual(["put a=1 s1#1", "put b=2 s2#1", "put c=3 s2#2"]);
  await cluster.close();
});

/** The first server accepts all writes and loses its leadership. The second one refuses those that `refuses` names. */
function refusingAfterFailover(refuses: (request: Request) => boolean): FakeCluster {
  const cluster = new FakeCluster(2);
  const [wide, narrow] = cluster.servers;
  let applied = 0;
  wide!.handle = (request) => request.refuse("CommitTimeout", { leader: narrow!.name });
  narrow!.handle = (request) => {
    if (refuses(request)) return request.refuse("ErrTooLarge");
    if (request.text.includes("s1#") && request.sequence > applied + 1)
      return request.refuse("ErrOutOfOrder");
    applied = Math.max(applied, request.sequence);
    request.ok();
  };
  return cluster;
}

test("a write that is refused after an attempt that may have been proposed is unknown, and an empty transaction fills its number", async () => {
  const cluster = refusingAfterFailover(({ key }) => key.startsWith("large"));
  const calls = puts(cluster, "large=!", "b=2", "larger=!", "d=4");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["unknown/ErrTooLarge", "OK", "unknown/ErrTooLarge", "OK"]);
  // The writes may have been applied in the first session, so the client must not send them in another one.
  expect(new Set(cluster.servers[1]!.take())).toEqual(
    new Set([
      ...["put large=! s1#1", "transaction s1#1", "put b=2 s1#2"],
      ...["put larger=! s1#3", "transaction s1#3", "put d=4 s1#4"],
    ]),
  );
  await cluster.close();
});

test("if the empty transaction is refused too, the later writes are unknown, and are not repeated", async () => {
  const cluster = refusingAfterFailover(({ key }) => key === "large" || key === "");
  const narrow = cluster.servers[1];
  const calls = puts(cluster, "large=!", "b=2");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["unknown/ErrTooLarge", "unknown/ErrTooLarge"]);
  await cluster.run(3000);
  expect(new Set(narrow!.take())).toEqual(new Set(["put large=! s1#1", "transaction s1#1", "put b=2 s1#2"]));
  const next = puts(cluster, "c=3");
  await cluster.runUntil(() => next[0]!.isSettled);
  expect(narrow!.take()).toEqual(["put c=3 s2#1"]);
  await cluster.close();
});

test("a request that waits for a dial is not sent when its write moves to another session", async () => {
  const cluster = new FakeCluster(2);
  const [first, second] = cluster.servers;
  cluster.net.slowMsByPort.set(second!.address.port, 100);
  first!.handle = (request) => {
    if (request.command === undefined) request.refuse("ErrWrongLeader", { leader: second!.name });
  };
  second!.handle = (request) => (request.command === undefined ? request.noKey() : request.ok());
  const large = puts(cluster, "large=!");
  await cluster.runUntil(() => first!.requests.length === 1);
  // A read finds another leader. The next write goes to that leader, and has to wait for a dial.
  const read = new Call(cluster, cluster.client.get("x"));
  await cluster.runUntil(() => first!.requests.length === 2);
  const [put] = first!.requests;
  await cluster.run(20);
  const calls = puts(cluster, "b=2");
  put!.refuse("ErrTooLarge");
  await cluster.runUntil(() => calls[0]!.isSettled);
  await cluster.run(20);
  expect(large[0]!.result).toBe("refused/ErrTooLarge");
  expect(first!.take()).toEqual(["put large=! s1#1", "get x"]);
  expect(second!.take().filter((text) => text.startsWith("put"))).toEqual(["put b=2 s2#1"]);
  expect(read.isSettled).toBe(true);
  await cluster.close();
});

test("a write that every server refuses to take is not-done at its deadline", async () => {
  const cluster = new FakeCluster(2, { timeoutMs: 700 });
  for (const server of cluster.servers) server.handle = (request) => request.refuse("ErrWrongLeader");
  const calls = puts(cluster, "a=1", "b=2");
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["not-done/Deadline", "not-done/Deadline"]);
  expect(calls[0]!.message).toBe(
    "Cannot put, and nothing was changed: 2 of 2 answered: fake:5001, fake:5002: ErrWrongLeader",
  );
  expect(await calls[0]!.settledAtMs).toBeLessThan(730);
  await cluster.close();
});

test("a write is not-done at its deadline when no server can be reached", async () => {
  const cluster = new FakeCluster(2, { timeoutMs: 700 });
  for (const server of cluster.servers) server.close();
  const calls = puts(cluster, "a=1");
  await cluster.runUntil(() => calls[0]!.isSettled);
  expect(calls[0]!.result).toBe("not-done/Deadline");
  expect(calls[0]!.message).toContain("nothing listens there");
  await cluster.close();
});

test("a write is unknown at its deadline when a server got it and never answered", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 700 });
  const calls = puts(cluster, "a=1");
  await cluster.runUntil(() => calls[0]!.isSettled);
  expect(calls[0]!.result).toBe("unknown/Deadline");
  expect(await calls[0]!.settledAtMs).toBeGreaterThanOrEqual(700);
  await cluster.close();
});

test("a session whose last write is unknown is not used again", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 700 });
  const [server] = cluster.servers;
  const calls = puts(cluster, "a=1");
  await cluster.runUntil(() => calls[0]!.isSettled);
  expect(calls[0]!.result).toBe("unknown/Deadline");
  server!.take();
  server!.handle = answer;
  const next = puts(cluster, "b=2");
  await cluster.runUntil(() => next[0]!.isSettled);
  // In the first session this write could wait behind a gap for ever, because the first write may never be applied.
  expect(server!.take()).toEqual(["put b=2 s2#1"]);
  await cluster.close();
});

test("a write that was answered by one server is not sent to another one after a slow dial", async () => {
  const cluster = new FakeCluster(2);
  const [slow, fast] = cluster.servers;
  cluster.net.slowMsByPort.set(slow!.address.port, connectPatienceMs + 30);
  fast!.handle = answer;
  const calls = puts(cluster, "a=1");
  await cluster.run(60);
  calls.push(...puts(cluster, "b=2"));
  // The first attempt of "a" ends, and both writes go to the other server. The first attempt of "b" still waits for the
  // dial.
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(slow!.hellos).toBe(0);
  await cluster.runUntil(() => slow!.hellos === 1, 200);
  await cluster.run(50);
  expect(slow!.take()).toEqual([]);
  await cluster.close();
});

test("an unknown write is repeated until it is decided, because later writes depend on it", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 700 });
  const [server] = cluster.servers;
  const calls = puts(cluster, "a=1");
  await cluster.run(600);
  calls.push(...puts(cluster, "b=2"));
  await cluster.runUntil(() => calls[0]!.isSettled);
  server!.take();
  server!.handle = answer;
  await cluster.runUntil(() => calls[1]!.isSettled);
  expect(results(calls)).toEqual(["unknown/Deadline", "OK"]);
  // The first write has to be sent again. Without it there is a gap before the second write.
  expect(server!.take()).toEqual(["put a=1 s1#1", "put b=2 s1#2"]);
  await cluster.close();
});

test("when the first write expires without being proposed, the later writes are sent in a new session", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 660 });
  const [server] = cluster.servers;
  server!.handle = (request) => request.refuse("ErrWrongLeader");
  const calls = puts(cluster, "a=1");
  await cluster.run(600);
  calls.push(...puts(cluster, "b=2"));
  await cluster.runUntil(() => calls[0]!.isSettled);
  server!.take();
  server!.handle = answer;
  await cluster.runUntil(() => calls[1]!.isSettled);
  expect(results(calls)).toEqual(["not-done/Deadline", "OK"]);
  expect(server!.take()).toEqual(["put b=2 s2#1"]);
  await cluster.close();
});

test("when a write expires between two rounds, an earlier unknown write and the later writes are still sent", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 700 });
  const [server] = cluster.servers;
  const calls = puts(cluster, "a=1");
  await cluster.run(600);
  server!.handle = (request) => request.refuse("ErrWrongLeader");
  calls.push(...puts(cluster, "b=2"));
  await cluster.run(600);
  calls.push(...puts(cluster, "c=3"));
  await cluster.runUntil(() => calls[1]!.isSettled);
  server!.take();
  server!.handle = answer;
  await cluster.runUntil(() => calls[2]!.isSettled);
  expect(results(calls)).toEqual(["unknown/Deadline", "not-done/Deadline", "OK"]);
  expect(server!.take()).toEqual(["put a=1 s1#1", "put c=3 s2#1"]);
  await cluster.close();
});

test("after a reply that cannot be decoded the write is sent again with the same number", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  const bad = [[], [77], [2], [2, 99, 0, 0], [0, 0x80]];
  server!.handle = (request) => {
    const bytes = bad.shift();
    if (bytes === undefined) request.ok();
    else request.garbage(new Uint8Array(bytes));
  };
  const calls = puts(cluster, "a=1");
  await cluster.runUntil(() => calls[0]!.isSettled);
  expect(calls[0]!.result).toBe("OK");
  expect(new Set(server!.take())).toEqual(new Set(["put a=1 s1#1"]));
  await cluster.close();
});

test("a session that was idle for five minutes is not used again", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  server!.handle = answer;
  const first = puts(cluster, "a=1");
  await cluster.runUntil(() => first[0]!.isSettled);
  cluster.clock.run(300_001);
  const second = puts(cluster, "b=2");
  await cluster.runUntil(() => second[0]!.isSettled);
  expect(server!.take()).toEqual(["put a=1 s1#1", "put b=2 s2#1"]);
  await cluster.close();
});

test("close() rejects all writes: sent writes are unknown, and the others are not-done", async () => {
  const cluster = new FakeCluster(1);
  const calls = puts(cluster, ...Array.from({ length: 258 }, (_, at) => `k${at}=v`));
  const read = new Call(cluster, cluster.client.get("x"));
  await cluster.run(20);
  const closing = cluster.client.close();
  await cluster.run(200);
  await closing;
  expect(calls.slice(0, 256).every((call) => call.result === "unknown/Closed")).toBe(true);
  expect(results(calls.slice(256))).toEqual(["not-done/Closed", "not-done/Closed"]);
  expect(read.result).toBe("not-done/Closed");
  const late = puts(cluster, "a=1");
  await cluster.run(1);
  expect(late[0]!.result).toBe("not-done/Closed");
  cluster.servers[0]!.close();
  await cluster.run(6000);
  expect(cluster.clock.pendingCount).toBe(0);
});

test("a value that is too large for a frame is refused by the client, and later writes continue", async () => {
  const cluster = new FakeCluster(1);
  cluster.servers[0]!.handle = answer;
  const calls = [
    new Call(cluster, cluster.client.put("a", new Uint8Array(25 * 1024 * 1024))),
    ...puts(cluster, "b=2"),
  ];
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(results(calls)).toEqual(["refused/ErrTooLarge", "OK"]);
  await cluster.close();
});

test("100,000 writes that expire together are all rejected in a few passes over the queue", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 300 });
  cluster.servers[0]!.handle = (request) => request.refuse("ErrWrongLeader");
  const outcomes = new Map<string, number>();
  const all = Array.from({ length: 100_000 }, () =>
    cluster.client.put("a", "1").catch((error: { outcome: string }) => {
      outcomes.set(error.outcome, (outcomes.get(error.outcome) ?? 0) + 1);
    }),
  );
  const iterate = LinkedList.prototype[Symbol.iterator];
  let steps = 0;
  LinkedList.prototype[Symbol.iterator] = function* () {
    for (const item of iterate.call(this)) {
      if (++steps > 10 * all.length) throw new Error("more than ten passes");
      yield item;
    }
  };
  try {
    await cluster.run(400);
    await Promise.all(all);
  } finally {
    LinkedList.prototype[Symbol.iterator] = iterate;
  }
  expect(outcomes.get("not-done")).toBe(100_000);
  expect(steps).toBeGreaterThanOrEqual(all.length);
  await cluster.close();
});

test("the bytes in flight are limited, and a write above the limit is sent alone", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 60_000 });
  const [server] = cluster.servers;
  const sizes = [5, 5, 5, 5, 17, 1].map((mebibytes) => mebibytes * 1024 * 1024);
  const calls = sizes.map(
    (size, at) => new Call(cluster, cluster.client.put(`k${at}`, new Uint8Array(size))),
  );
  const arrived = () => server!.requests.map(({ key }) => key).join(" ");
  await cluster.runUntil(() => server!.requests.length >= 3);
  await cluster.run(50);
  expect(arrived()).toBe("k0 k1 k2");
  server!.requests[0]!.ok();
  await cluster.runUntil(() => server!.requests.length >= 4);
  for (const request of server!.requests.slice(1)) request.ok();
  await cluster.runUntil(() => server!.requests.length >= 5);
  await cluster.run(50);
  expect(arrived()).toBe("k0 k1 k2 k3 k4");
  server!.handle = (request) => request.ok();
  server!.requests[4]!.ok();
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(calls.map(({ result }) => result)).toEqual(calls.map(() => "OK"));
  await cluster.close();
});
