import { afterEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import type { Acceptor, Socket, SocketHandler } from "../../../src/env/net/net.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { until } from "../../support/wait.ts";

const net = new BunNet();
const acceptors: Acceptor[] = [];
const sides: Side[] = [];

afterEach(() => {
  for (const acceptor of acceptors.splice(0)) acceptor.close();
  for (const side of sides.splice(0)) side.socket.terminate();
});

/** One side of a connection. It remembers its events, and checks that no event arrives during a call to the socket. */
class Side implements SocketHandler {
  readonly socket: Socket;
  readonly told: string[] = [];
  received = 0;
  readonly hash = new Bun.CryptoHasher("md5");
  isInside = false;
  rest: Uint8Array = new Uint8Array(0);
  onData: ((bytes: Uint8Array) => void) | undefined = undefined;

  constructor(socket: Socket) {
    this.socket = socket;
    sides.push(this);
  }

  /** Writes all bytes. Waits whenever the socket is full. */
  send(bytes: Uint8Array): void {
    this.rest = bytes;
    this.drain();
  }

  /** Calls the socket. An event during this call is recorded as an error. */
  inside<T>(run: () => T): T {
    this.isInside = true;
    const result = run();
    this.isInside = false;
    return result;
  }

  data(bytes: Uint8Array): void {
    this.#note("data");
    this.received += bytes.length;
    this.hash.update(bytes);
    this.onData?.(bytes);
  }

  drain(): void {
    if (this.rest.length === 0) return;
    const count = this.inside(() => this.socket.write(this.rest));
    this.rest = this.rest.subarray(Math.max(count, 0));
  }

  ended(): void {
    this.#note("ended");
  }

  closed(reason: string): void {
    this.#note(`closed: ${reason}`);
  }

  #note(what: string): void {
    if (this.isInside) this.told.push("NESTED");
    if (this.told.at(-1) !== what) this.told.push(what);
  }
}

async function pair(): Promise<{ near: Side; far: Side; acceptor: Acceptor }> {
  let far: Side | undefined;
  let near: Side | undefined;
  const acceptor = net.listen("127.0.0.1", 0, (socket) => {
    far = new Side(socket);
    return far;
  });
  acceptors.push(acceptor);
  net.connect(
    "127.0.0.1",
    acceptor.port,
    (socket) => {
      near = new Side(socket);
      return near;
    },
    (reason) => {
      throw new Error(reason);
    },
  );
  await until("both sides are open", () => near !== undefined && far !== undefined);
  return { near: near!, far: far!, acceptor };
}

test("each side knows the address of the other", async () => {
  const { near, far, acceptor } = await pair();
  expect(near.socket.remote).toBe(`127.0.0.1:${acceptor.port}`);
  expect(far.socket.remote).toMatch(/^127\.0\.0\.1:\d+$/);
});

test("8 MiB arrive completely and in order although the socket accepts them in parts", async () => {
  const { near, far } = await pair();
  const bytes = new Uint8Array(8 * 1024 * 1024);
  for (let offset = 0; offset < bytes.length; offset++) bytes[offset] = offset % 251;
  near.send(bytes);
  expect(near.rest.length).toBeGreaterThan(0);
  await until("all has arrived", () => far.received === bytes.length);
  expect(far.hash.digest("hex")).toBe(new Bun.CryptoHasher("md5").update(bytes).digest("hex"));
  expect(far.told).toEqual(["data"]);
});

test("the handler may keep the received bytes", async () => {
  const { near, far } = await pair();
  const kept: Uint8Array[] = [];
  far.onData = (bytes) => kept.push(bytes);
  for (let value = 1; value <= 5; value++) {
    near.socket.write(new Uint8Array(1000).fill(value));
    await until("the bytes are there", () => far.received === value * 1000);
  }
  let position = 0;
  for (const bytes of kept) for (const byte of bytes) expect(byte).toBe(Math.floor(position++ / 1000) + 1);
});

test("after one side has ended the other may still send, and both close once", async () => {
  const { near, far } = await pair();
  near.socket.write(new Uint8Array(10));
  near.inside(() => near.socket.shutdown());
  await until("the end is told", () => far.told.includes("ended"));
  expect(far.told).toEqual(["data", "ended"]);
  const reply = new Uint8Array(6 * 1024 * 1024);
  far.send(reply);
  await until("the late reply has arrived", () => near.received === reply.length);
  far.inside(() => far.socket.shutdown());
  await until("both are closed", () => near.told.length === 2 && far.told.length === 3);
  // After the own side has ended, the end of the other side closes the connection. So `ended` does not arrive.
  expect(near.told).toEqual(["data", "closed: the connection is closed"]);
  expect(far.told).toEqual(["data", "ended", "closed: the connection is closed"]);
  await Bun.sleep(5);
  expect(near.told).toHaveLength(2);
  expect(far.told).toHaveLength(3);
});

test("shutdown does not lose bytes that were written before", async () => {
  const { near, far } = await pair();
  const accepted = near.socket.write(new Uint8Array(8 * 1024 * 1024));
  expect(accepted).toBeGreaterThan(100_000);
  far.socket.write(new Uint8Array(1000)); // Unread bytes at a plain close would reset the connection.
  near.socket.shutdown();
  await until("the end is told", () => far.told.includes("ended"));
  expect(far.received).toBe(accepted);
});

test("after terminate the own side gets closed once and later, and the other side learns of the reset", async () => {
  const { near, far } = await pair();
  near.inside(() => near.socket.terminate());
  near.inside(() => near.socket.terminate());
  expect(near.told).toEqual([]);
  await until("both are closed", () => near.told.length > 0 && far.told.length > 0);
  await Bun.sleep(5);
  expect(near.told).toEqual(["closed: the connection is closed"]);
  expect(far.told).toEqual(["closed: the other side reset the connection"]);
});

test("after terminate the handler gets only closed", async () => {
  const { near, far } = await pair();
  far.onData = () => far.socket.terminate();
  near.socket.write(new Uint8Array(10));
  await until("both are closed", () => far.told.length >= 2 && near.told.length >= 1);
  expect(far.told).toEqual(["data", "closed: the connection is closed"]);
});

test("a closed socket takes no bytes", async () => {
  const { near, far } = await pair();
  far.socket.terminate();
  expect(far.socket.write(new Uint8Array(1))).toBe(-1);
  await until("the other side is closed", () => near.told.length > 0);
  expect(near.socket.write(new Uint8Array(1))).toBe(-1);
  near.socket.shutdown();
  near.socket.terminate();
});

test.each(["before", "after"])(
  "a reset that a write finds out first is told, though nothing is read %s it",
  async (when) => {
    const { near, far } = await pair();
    near.socket.terminate();
    if (when === "before") far.socket.pause!();
    expect(far.inside(() => far.socket.write(new Uint8Array(10)))).toBe(-1);
    if (when === "after") far.socket.pause!();
    await until("the end is told", () => far.told.some((text) => text.startsWith("closed")));
    expect(far.told).not.toContain("NESTED");
  },
);

test("a closed acceptor keeps its connections and accepts no more", async () => {
  const { near, far, acceptor } = await pair();
  acceptor.close();
  near.socket.write(new Uint8Array(3));
  await until("the bytes are there", () => far.received === 3);
  expect(await failureOf("127.0.0.1", acceptor.port)).toBe(`refused: ${nobodyText}`);
});

const nobodyText = "the connection was refused, nothing listens there";

function failureOf(host: string, port: number): Promise<string> {
  return new Promise((resolve) => {
    let isLater = false;
    net.connect(
      host,
      port,
      () => {
        throw new Error("opened");
      },
      (reason, kind) => resolve(isLater ? `${kind}: ${reason}` : "NESTED"),
    );
    isLater = true;
  });
}

test("a reset by the peer right after the connection opens closes the connection and throws nothing", async () => {
  const script = join(import.meta.dir, "reset-at-once.ts");
  const child = Bun.spawn([process.execPath, script], { stderr: "pipe", timeout: 10_000 });
  expect(await new Response(child.stdout).text()).toBe("50 opened or failed, 0 exceptions\n");
});

test("a long queue of new connections neither holds the event loop nor loses a connection", async () => {
  let accepted = 0;
  let acceptedInFirstTurn: number | undefined;
  const acceptor = net.listen("127.0.0.1", 0, (socket) => {
    if (accepted++ === 0) setImmediate(() => (acceptedInFirstTurn = accepted));
    Bun.sleepSync(1);
    return new Side(socket);
  });
  acceptors.push(acceptor);
  const dial = () => Bun.connect({ hostname: "127.0.0.1", port: acceptor.port, socket: { data() {} } });
  await Promise.allSettled(Array.from({ length: 400 }, dial));
  await until("the first turn has ended", () => acceptedInFirstTurn !== undefined);
  expect(acceptedInFirstTurn).toBe(256);
  await dial();
  await until(
    "a later connection is accepted",
    () => accepted === (process.platform === "linux" ? 401 : 257),
  );
  expect(sides.flatMap(({ told }) => told)).toEqual([]);
  acceptor.close();
  expect(await failureOf("127.0.0.1", acceptor.port)).toStartWith("refused");
});

test("a failed dial reports its reason in a later turn", async () => {
  expect(await failureOf("no.such.host.invalid", 5001)).toBe("unreachable: the host is unknown");
  expect(await failureOf("127.0.0.1", 99_999)).toStartWith("unreachable: ERR_SOCKET_BAD_PORT");
});

test("a dial to a port without a listener is refused, and does not time out", async () => {
  const { acceptor } = await pair();
  acceptor.close();
  for (const host of ["127.0.0.1", "localhost"]) {
    expect(await failureOf(host, acceptor.port)).toBe(`refused: ${nobodyText}`);
  }
});

/** Runs a command in a new network without any interface. Not every machine allows this. */
const alone = ["unshare", "--map-root-user", "--net"];
const canBeAlone = Bun.which("unshare") !== null && Bun.spawnSync([...alone, "true"]).exitCode === 0;

test.skipIf(!canBeAlone)("a dial without a network is reported as unreachable, not as refused", () => {
  const script = join(import.meta.dir, "dial-once.ts");
  const dial = (...how: string[]) =>
    Bun.spawnSync([...how, process.execPath, script, "127.0.0.1", "1"]).stdout.toString();
  expect(dial(...alone)).toBe("unreachable: this machine has no route to the host\n");
  expect(dial()).toBe(`refused: ${nobodyText}\n`);
});

test("a cancelled dial calls no handler and leaves no connection", async () => {
  const far: Side[] = [];
  const acceptor = net.listen("127.0.0.1", 0, (socket) => {
    const side = new Side(socket);
    far.push(side);
    return side;
  });
  acceptors.push(acceptor);
  const told: string[] = [];
  const note = (what: string) => {
    told.push(what);
    throw new Error(what);
  };
  net.connect("127.0.0.1", acceptor.port, () => note("opened"), note).cancel();
  net.connect("127.0.0.1", 1, () => note("opened"), note).cancel();
  net.connect("localhost", acceptor.port, () => note("opened"), note).cancel();
  await Bun.sleep(50);
  await until("all are closed", () =>
    far.every((side) => side.told.some((what) => what.startsWith("closed"))),
  );
  expect(told).toEqual([]);
});

/** Runs a script in a new network that drops all packets to 203.0.113.1. Returns the output of the script. */
function inSilentNetwork(script: string, ...args: string[]): string {
  const path = join(import.meta.dir, script);
  const setUp = 'ip link set lo up && ip route add 203.0.113.0/24 dev lo && exec "$@"';
  const how = ["unshare", "--map-root-user", "--net", "--mount", "sh", "-c", setUp, "sh"];
  const child = Bun.spawnSync([...how, process.execPath, path, ...args], { timeout: 30_000 });
  return child.stdout.toString() + child.stderr.toString();
}
const hasSilentNetwork =
  canBeAlone &&
  Bun.which("ip") !== null &&
  Bun.spawnSync([...alone, "--mount", "ip", "link", "set", "lo", "up"]).exitCode === 0;

test.skipIf(!hasSilentNetwork)("a cancelled dial to a silent host holds no descriptor", () => {
  expect(inSilentNetwork("given-up-dials.ts")).toBe(
    "30 more while they hang, 0 more when they were given up\n",
  );
});

test.skipIf(!hasSilentNetwork)(
  "hanging lookups delay neither the event loop, nor files, nor other dials",
  () => {
    const directory = mkdtempSync(join(tmpdir(), "kvraft-resolver-"));
    try {
      expect(inSilentNetwork("hanging-lookups.ts", directory)).toBe(
        "40 lookups hang: the loop goes on, files are written, an address and localhost are reached, " +
          "8 dials failed with: too many lookups of host names are under way\n",
      );
    } finally {
      rmSync(directory, { recursive: true });
    }
  },
);

test("the error for an address that is in use, or belongs to another machine, names the address", async () => {
  const { acceptor } = await pair();
  const why = (host: string, port: number) => {
    try {
      acceptors.push(net.listen(host, port, (socket) => new Side(socket)));
      return "listening";
    } catch (error) {
      expect(error).toBeInstanceOf(KvraftError);
      expect((error as KvraftError).code).toBe(host === "127.0.0.1" ? "IO_ERROR" : "NO_ADDRESS");
      return (error as KvraftError).message;
    }
  };
  expect(why("127.0.0.1", acceptor.port)).toBe(
    `Cannot listen on 127.0.0.1:${acceptor.port}: the port is in use by another process; ` +
      "stop that process or choose another port",
  );
  expect(why("203.0.113.1", 5001)).toContain(
    "Cannot listen on 203.0.113.1:5001: this machine has no such address",
  );
  expect(why("no.such.host.invalid", 5001)).toContain("the host is unknown");
  expect(why("127.0.0.1", 70_000)).toContain("the port is out of range");
});

test.each(["data", "opened", "failed", "accept", "closed"])(
  "an exception in the handler %s ends the process",
  (where) => {
    const child = Bun.spawnSync([process.execPath, "run", `${import.meta.dir}/throwing-handler.ts`, where]);
    expect(child.stderr.toString()).toContain(`thrown in ${where}`);
    expect(child.exitCode).toBe(1);
  },
);

test("connections that end together are reported over several iterations, each once and in its order", async () => {
  const pairs = await Promise.all(Array.from({ length: 300 }, pair));
  for (const { near } of pairs) near.socket.shutdown();
  const count = (what) => pairs.filter(({ far }) => far.told.at(-1)?.startsWith(what)).length;
  let most = 0;
  for (let before = 0; before < pairs.length; before = count("ended")) {
    await new Promise(setImmediate);
    most = Math.max(most, count("ended") - before);
  }
  expect(most).toBeLessThanOrEqual(128);
  for (const { far } of pairs) far.socket.shutdown();
  await until("all are closed", () => count("closed") === pairs.length);
  expect(pairs.filter(({ far }) => far.told.length !== 2)).toEqual([]);
});
