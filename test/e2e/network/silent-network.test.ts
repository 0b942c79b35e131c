import { afterAll, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanEnvironment } from "../../support/processes/binary.ts";
import { atEnd, cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { ServerProcess } from "../../support/processes/server-process.ts";
import { until } from "../../support/wait.ts";
import { RoutedNetwork } from "../routed-network.ts";

afterAll(cleanUp);

// Goal: servers and clients continue soon after the network works again, however long it has dropped all packets. TCP
// alone would wait about as long again. In this network it waits longer than the test, so only a new connection helps.

const nodes = [0, 1, 2];
const clientMachine = 3;
const port = 5001;
/** The length of the silence. The test prints the times that it measures, for example with KVRAFT_SILENCE_MS=40000. */
const silenceMs = Number(process.env["KVRAFT_SILENCE_MS"] ?? 7000);

/** Makes the network. Returns undefined when this machine does not allow it. */
function makeNetwork(): RoutedNetwork | undefined {
  if (Bun.which("ip") === null || process.getuid?.() !== 0) return undefined;
  try {
    const network = new RoutedNetwork(`kvr${process.pid}`, 1 + (process.pid % 250), nodes.length + 1);
    atEnd(() => network.close());
    return network;
  } catch {
    return undefined;
  }
}

/** The output of the client. */
class Report {
  readonly #lines: string[] = [];

  async read(stream: ReadableStream<Uint8Array>): Promise<void> {
    let rest = "";
    const decoder = new TextDecoder();
    for await (const bytes of stream) {
      const text = decoder.decode(bytes, { stream: true });
      const lines = (rest + text).split("\n");
      rest = lines.pop()!;
      this.#lines.push(...lines);
    }
  }

  /** Returns the time of the first successful write after this time. */
  firstPutAfter(ms: number): number | undefined {
    return this.#times("put", ms)[0];
  }

  /** Returns the first time when node `behind` had applied all entries that node `ahead` had applied at `ms`. */
  caughtUpAfter(ms: number, behind: number, ahead: number): number | undefined {
    let wanted: number | undefined;
    for (const line of this.#lines) {
      const [kind, at, ...applied] = line.split(" ");
      if (kind !== "at" || Number(at) < ms) continue;
      if (Number(applied[ahead]) < 0) continue;
      wanted ??= Number(applied[ahead]);
      if (Number(applied[behind]) >= wanted) return Number(at);
    }
    return undefined;
  }

  #times(kind: string, afterMs: number): number[] {
    return this.#lines.flatMap((line) => {
      const [first, at] = line.split(" ");
      return first === kind && Number(at) > afterMs ? [Number(at)] : [];
    });
  }
}

const network = makeNetwork();

test.skipIf(network === undefined)(
  "after the network has dropped all packets, servers, clients and a follower that was cut off continue at once",
  async () => {
    network!.delayRetransmissions();
    const { report, leader } = await startOn(network!);
    const others = nodes.filter((node) => node !== leader());
    const silences = {
      "between the nodes": [[0, 1] as const, [0, 2] as const, [1, 2] as const],
      "between the client and the nodes": nodes.map((node) => [clientMachine, node] as const),
    };
    for (const [name, pairs] of Object.entries(silences)) {
      const beganMs = Date.now();
      await until(`a write before the silence ${name}`, () => report.firstPutAfter(beganMs));
      network!.silence(pairs);
      await Bun.sleep(silenceMs);
      network!.heal();
      const healedMs = Date.now();
      const putMs = await until(
        `a write after the silence ${name}`,
        () => report.firstPutAfter(healedMs),
        30_000,
      );
      console.log(
        `after a silence ${name} the first write succeeded ${putMs - healedMs} ms after the healing`,
      );
      await Bun.sleep(1000);
    }
    const follower = others.find((node) => node !== leader())!;
    const ahead = nodes.find((node) => node !== follower)!;
    network!.silence(nodes.filter((node) => node !== follower).map((node) => [follower, node] as const));
    await Bun.sleep(silenceMs);
    network!.heal();
    const healedMs = Date.now();
    const thereMs = await until(
      "a follower that caught up",
      () => report.caughtUpAfter(healedMs, follower, ahead),
      30_000,
    );
    console.log(`a follower that was cut off had caught up ${thereMs - healedMs} ms after the healing`);
  },
  120_000 + 4 * silenceMs,
);

async function startOn(machines: RoutedNetwork): Promise<{ report: Report; leader: () => number }> {
  const directory = temporaryDirectory();
  const servers = nodes.map((node) => ({ ip: machines.address(node), port }));
  const processes = nodes.map((me) => {
    const dataDir = join(directory, `data${me}`);
    mkdirSync(dataDir);
    const path = join(directory, `server${me}`);
    writeFileSync(
      `${path}.yml`,
      JSON.stringify({ me, servers, secure: false, dataDir, timings: { electionMax: "600ms" } }),
    );
    return new ServerProcess(`${path}.yml`, `${path}.txt`, machines.on(me));
  });
  for (const server of processes) server.start();
  const client = track(
    Bun.spawn(
      [
        ...machines.on(clientMachine),
        process.execPath,
        join(import.meta.dir, "../steady-client.ts"),
        ...servers.map((server) => `${server.ip}:${server.port}`),
      ],
      { stdin: "pipe", stdout: "pipe", stderr: "inherit", env: cleanEnvironment() },
    ),
  );
  const report = new Report();
  void report.read(client.stdout);
  await until(
    "a leader",
    () => report.firstPutAfter(0),
    20_000,
    () => processes.map(({ log }) => log).join("\n--\n"),
  );
  return {
    report,
    leader: () => {
      const lastTerm = (log: string) =>
        Math.max(-1, ...[...log.matchAll(/→leader term (\d+)/g)].map(([, term]) => Number(term)));
      const terms = processes.map(({ log }) => lastTerm(log));
      return terms.indexOf(Math.max(...terms));
    },
  };
}
