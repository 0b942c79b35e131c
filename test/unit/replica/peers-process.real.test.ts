import { afterEach, expect, test } from "bun:test";
import { join } from "node:path";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import { Prng } from "../../../src/env/prng.ts";
import { Peers } from "../../../src/replica/peers/peers.ts";
import { stableMs } from "../../../src/rpc/wire-limits.ts";
import { until } from "../../support/wait.ts";
import { clusterId, heartbeatTo, own, peer } from "./peer-world.ts";

// `Peers` relies on how the system reports a killed, a paused and a reset process. These tests use real processes and
// sockets.

const children: Bun.Subprocess[] = [];
const allPeers: Peers[] = [];

afterEach(async () => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
  await Promise.all(allPeers.splice(0).map((peers) => peers.close()));
});

async function start(port: number, bootId: string): Promise<{ child: Bun.Subprocess; port: number }> {
  const script = join(import.meta.dir, "peer-main.ts");
  const child = Bun.spawn([process.execPath, script, `${port}`, peer, bootId, clusterId], { stdout: "pipe" });
  children.push(child);
  const { value } = await child.stdout.getReader().read();
  return { child, port: Number(new TextDecoder().decode(value)) };
}

/** Its timers of 300 ms and more fire only while `isPatient`. */
class ShortClock extends BunClock {
  isPatient = false;

  override after(ms: number, run: () => void) {
    return super.after(ms, () => (ms < 300 || this.isPatient) && run());
  }
}

function peersOf(port: number) {
  const told: { text: string }[] = [];
  const clock = new ShortClock();
  const peers = new Peers({
    env: { net: new BunNet(), clock },
    clusterId,
    nodeId: own,
    chance: new Prng(3),
    log: () => {},
    gone: (nodeId) => told.push({ text: `gone ${nodeId}` }),
  });
  peers.update([{ nodeId: peer, address: `127.0.0.1:${port}` }]);
  allPeers.push(peers);
  return { told, clock, isConnected: () => peers.send(heartbeatTo(peer)) };
}

test("a killed process is reported without a long timeout, and so is the next one", async () => {
  const first = await start(0, "0000000000000001");
  const { told, clock, isConnected } = peersOf(first.port);
  await until("the peer is connected", isConnected);
  first.child.kill("SIGKILL");
  await until("the death is told", () => told.length > 0);
  // The backoff grows for as long as the next process needs to start.
  clock.isPatient = true;
  const second = await start(first.port, "0000000000000002");
  await until("the peer is connected again", isConnected);
  clock.isPatient = false;
  expect(told).toHaveLength(1);
  // A connection that ends at once keeps the backoff that has grown while the process was starting.
  await Bun.sleep(2 * stableMs);
  second.child.kill("SIGKILL");
  await until("the second death is told", () => told.length > 1);
  await Bun.sleep(50);
  expect(told.map(({ text }) => text)).toEqual([`gone ${peer}`, `gone ${peer}`]);
});

test("a paused process is not reported", async () => {
  const { child, port } = await start(0, "0000000000000001");
  const { told, isConnected } = peersOf(port);
  await until("the peer is connected", isConnected);
  child.kill("SIGSTOP");
  await Bun.sleep(300);
  child.kill("SIGCONT");
  await until("the peer is connected", isConnected);
  expect(told).toEqual([]);
});
