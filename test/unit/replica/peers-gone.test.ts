import { expect, test } from "bun:test";
import type { ConnectFailure } from "../../../src/env/net/net.ts";
import { firstPort, PeerWorld, peer } from "./peer-world.ts";

// These tests are about `gone`. It reports the end of a peer's process once and at once, but only when the end is
// certain.

const gone = `gone ${peer}`;
/** Less than the first wait of a back-off (10 ms). A report within this time comes from a dial without a wait. */
const atOnceMs = 8;
const longMs = 60_000;

function connectedWorld() {
  const world = new PeerWorld();
  return { world, process: world.connected() };
}

test("a killed process is reported once and at once", () => {
  const { world } = connectedWorld();
  world.net.kill(firstPort);
  world.clock.run(atOnceMs);
  expect(world.told).toEqual([gone]);
  world.clock.run(longMs);
  expect(world.told).toEqual([gone]);
});

test("a process that is killed right after it connected is reported at once", () => {
  const world = new PeerWorld();
  world.start();
  while (!world.lines.includes("connected to sim:7001")) world.clock.run(1);
  world.net.kill(firstPort);
  world.clock.run(atOnceMs);
  expect(world.told).toEqual([gone]);
});

test("a late refusal of an old dial is not reported when the node has connected since", () => {
  const { world } = connectedWorld();
  const { connect } = world.net;
  world.net.connect = (_host, _port, _opened, failed: (reason: string, kind: ConnectFailure) => void) => {
    world.clock.after(50, () => failed("nothing listens there", "refused"));
    return { cancel() {} };
  };
  world.net.kill(firstPort);
  world.clock.run(20);
  world.net.connect = connect;
  world.peers.peerConnected(peer);
  world.clock.run(500);
  expect(world.told).toEqual([]);
});

test("a process that stops in an orderly way is reported", () => {
  const { world, process } = connectedWorld();
  void process.listener.close();
  world.clock.run(atOnceMs + 12); // Goodbyes go back and forth first.
  expect(world.told).toEqual([gone]);
});

test("each end of a process is reported, and the process that follows it is used", () => {
  const { world } = connectedWorld();
  for (let count = 1; count <= 4; count++) {
    world.net.kill(firstPort);
    world.clock.run(2000);
    expect(world.told).toEqual(new Array(count).fill(gone));
    const next = world.connected();
    expect(world.send()).toBe(true);
    expect(next.arrived).toEqual(["control Raft.Heartbeat"]);
  }
});

test("a reset connection to a living process is not reported, even fifty times in a row", () => {
  const { world, process } = connectedWorld();
  for (let round = 0; round < 50; round++) {
    world.net.reset(firstPort);
    world.clock.run([1, 3, 20, 1500][round % 4]!);
  }
  world.clock.run(3000);
  expect(world.told).toEqual([]);
  expect(world.send()).toBe(true);
  expect(process.arrived).toEqual(["control Raft.Heartbeat"]);
});

test("the end of a process among many resets is reported once", () => {
  const { world } = connectedWorld();
  for (let round = 0; round < 10; round++) {
    world.net.reset(firstPort);
    world.clock.run(7);
  }
  world.clock.run(3000);
  expect(world.told).toEqual([]);
  world.net.kill(firstPort);
  world.clock.run(longMs);
  expect(world.told).toEqual([gone]);
});

test("a process that was restarted before the next dial is not reported, because it may already lead", () => {
  // The loss of an idle connection may be found late, when the new process already leads.
  const { world } = connectedWorld();
  world.net.kill(firstPort);
  const next = world.start();
  world.clock.run(longMs);
  expect(world.told).toEqual([]);
  expect(world.send()).toBe(true);
  expect(next.arrived).toEqual(["control Raft.Heartbeat"]);
});

test("a refusal without a node id is not reported", () => {
  const { world, process } = connectedWorld();
  process.refusal = { code: "busy", text: "too many connections" };
  process.nodeId = "0000000000000000";
  process.bootId = "";
  world.net.reset(firstPort);
  world.clock.run(longMs);
  expect(world.told).toEqual([]);
});

test("another node at the address is reported once, and gets no message", () => {
  const { world } = connectedWorld();
  world.net.kill(firstPort);
  const stranger = world.start("00000000000000ff");
  world.clock.run(1);
  // A handshake takes a random time here. No further dial succeeds meanwhile, so the report comes from the first one.
  const { connect } = world.net;
  world.net.connect = () => ({ cancel() {} });
  world.clock.run(50);
  world.net.connect = connect;
  expect(world.told).toEqual([gone]);
  expect(world.send()).toBe(false);
  world.clock.run(longMs);
  expect(world.told).toEqual([gone]);
  expect(stranger.arrived).toEqual([]);
});

test("another node without a boot id is recognised", () => {
  const { world } = connectedWorld();
  world.net.kill(firstPort);
  world.start("00000000000000ff").bootId = "";
  world.clock.run(longMs);
  expect(world.told).toEqual([gone]);
});

test("a dial that is answered too late is not reported", () => {
  for (const [delayMs, told] of [
    [900, [gone]],
    [1100, []],
  ] as const) {
    const { world } = connectedWorld();
    const connect = world.net.connect.bind(world.net);
    world.net.connect = (...dial) => {
      world.clock.after(delayMs, () => connect(...dial));
      return { cancel() {} };
    };
    world.net.kill(firstPort);
    world.start("00000000000000ff");
    world.clock.run(longMs);
    expect(world.told).toEqual([...told]);
  }
});

test("a machine that is cut off is not reported, even when it comes back with another process", () => {
  const { world } = connectedWorld();
  world.net.cutOff(firstPort);
  world.clock.run(longMs);
  expect(world.told).toEqual([]);
  world.net.heal(firstPort);
  world.clock.run(5000);
  expect(world.send()).toBe(true);
  world.net.cutOff(firstPort);
  world.clock.run(longMs);
  world.net.kill(firstPort);
  world.net.heal(firstPort);
  world.clock.run(5000);
  world.start();
  world.clock.run(5000);
  expect(world.send()).toBe(true);
  expect(world.told).toEqual([]);
});

test("a process that accepts connections and does not answer is not reported, even when its address is free later", () => {
  const { world } = connectedWorld();
  world.net.kill(firstPort);
  const acceptor = world.net.listen("sim", firstPort, () => ({
    data() {},
    drain() {},
    ended() {},
    closed() {},
  }));
  world.clock.run(longMs);
  acceptor.close();
  world.clock.run(longMs);
  expect(world.told).toEqual([]);
});

test("when a connection closes before the answer to the hello, the next dial decides", () => {
  const { world } = connectedWorld();
  world.net.kill(firstPort);
  const acceptor = world.net.listen("sim", firstPort, (socket) => {
    world.clock.after(1, () => socket.terminate());
    return { data() {}, drain() {}, ended() {}, closed() {} };
  });
  world.clock.run(30);
  expect(world.told).toEqual([]);
  acceptor.close();
  world.clock.run(longMs);
  expect(world.told).toEqual([gone]);
});

test("a proxy that closes connections because its node is away is not reported", () => {
  const { world } = connectedWorld();
  world.net.kill(firstPort);
  const acceptor = world.net.listen("sim", firstPort, (socket) => {
    world.clock.after(1, () => socket.terminate());
    return { data() {}, drain() {}, ended() {}, closed() {} };
  });
  world.clock.run(longMs);
  acceptor.close();
  world.start();
  world.clock.run(longMs);
  expect(world.send()).toBe(true);
  expect(world.told).toEqual([]);
});

test("a dial without a route to the machine is not reported", () => {
  const { world } = connectedWorld();
  const { connect } = world.net;
  world.net.connect = (_host, _port, _opened, failed: (reason: string, kind: ConnectFailure) => void) => {
    world.clock.after(1, () => failed("there is no way", "unreachable"));
    return { cancel() {} };
  };
  world.net.reset(firstPort);
  world.clock.run(10);
  world.net.connect = connect;
  world.net.kill(firstPort);
  world.clock.run(longMs);
  expect(world.told).toEqual([]);
});

test("a dial that is reset while it connects leaves the decision to the next dial", () => {
  const { world } = connectedWorld();
  const { connect } = world.net;
  world.net.connect = (_host, _port, _opened, failed: (reason: string, kind: ConnectFailure) => void) => {
    world.clock.after(1, () => failed("it was reset", "reset"));
    return { cancel() {} };
  };
  world.net.kill(firstPort);
  world.clock.run(10);
  world.net.connect = connect;
  world.clock.run(1000);
  expect(world.told).toEqual([gone]);
});

test("a node that comes back is not reported, and a closed port is", () => {
  const { world, process } = connectedWorld();
  process.bootId = "";
  world.net.reset(firstPort);
  world.clock.run(2000);
  world.net.kill(firstPort);
  const next = world.connected();
  expect(world.told).toEqual([]);
  next.bootId = "";
  world.net.reset(firstPort);
  world.clock.run(2000);
  expect(world.told).toEqual([]);
  world.net.kill(firstPort);
  world.clock.run(atOnceMs);
  expect(world.told).toEqual([gone]);
});

test("the end of the bulk connection alone is not reported", () => {
  const { world, process } = connectedWorld();
  process.listener.closeWhere("peer", (connection) => connection.hello!.purpose === "bulk", "a test");
  world.clock.run(longMs);
  expect(world.told).toEqual([]);
});

test("a former peer is not reported", () => {
  const { world } = connectedWorld();
  world.net.kill(firstPort);
  world.peers.update([]);
  world.clock.run(longMs);
  expect(world.told).toEqual([]);
});

test("a peer that answers and then closes the connection is not dialled in a tight loop", () => {
  const { world, process } = connectedWorld();
  const connect = world.net.connect.bind(world.net);
  let dialCount = 0;
  world.net.connect = (...dial) => {
    dialCount++;
    return connect(...dial);
  };
  for (let ms = 0; ms < 10_000; ms++) {
    process.listener.closeWhere("peer", () => true, "a test");
    world.clock.run(1);
  }
  expect(dialCount).toBeWithin(20, 60); // Of two connections.
  expect(world.told).toEqual([]);
});
