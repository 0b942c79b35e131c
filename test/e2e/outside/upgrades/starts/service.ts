/** What a server serves, and what it lacks of another's service. */
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { makeKVClient } from "../../../../../src/client/kv-client.ts";
import { clientPortOf, type Member } from "./launch.ts";

export interface Service {
  /** The last line of the log, if the server has ended. */
  readonly refusal?: string;
  /** Such as "[::1]:2379". A port that the server has chosen is named 0. */
  readonly addresses: readonly string[];
  /** The keys and values of a stale read, and those of a linearizable one. */
  readonly local?: string;
  readonly current?: string;
}

const ips = ["127.0.0.1", "127.0.1.1", "10.9.0.1", "::1", "fd00:9::1"];
const formatted = (ip: string, port: number) => `${ip.includes(":") ? `[${ip}]` : ip}:${port}`;

function listeningPorts(): Set<number> {
  const tables = ["tcp", "tcp6"].map((name) => readFileSync(`/proc/net/${name}`, "utf8")).join("");
  return new Set([...tables.matchAll(/:(\w{4}) 0+:0000 0A /g)].map(([, port]) => Number.parseInt(port, 16)));
}

function accepts(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port }, () => resolve(socket.destroy() !== undefined));
    socket.on("error", () => resolve(false));
  });
}

/** The client is pinned, so it asks no other member. */
async function keysAt(address: string, stale: boolean): Promise<string | undefined> {
  await using client = makeKVClient(address, { pinned: true, timeoutMs: stale ? 3000 : 700 });
  const records = await client
    .scan({ stale })
    .toArray()
    .catch(() => undefined);
  return records?.map(({ keyText, valueText }) => `${keyText}=${valueText}`).join(" ");
}

export async function serviceOf(server, subject: Member, others: readonly Member[]): Promise<Service> {
  const foreign = others.flatMap(({ port }) => [port, clientPortOf(port)]);
  const [addresses, native] = [[], []];
  for (const port of listeningPorts())
    for (const ip of ips) {
      if (foreign.includes(port) || !(await accepts(ip, port))) continue;
      addresses.push(formatted(ip, [subject.port, 2379].includes(port) ? port : 0));
      if ((port === subject.port) === (subject.command === "server")) native.push(formatted(ip, port));
    }
  const [local, current] = await Promise.all(
    native.slice(0, 1).flatMap((address) => [keysAt(address, true), keysAt(address, false)]),
  );
  if (server.exitCode === null && server.signalCode === null) return { addresses, local, current };
  return { addresses: [], refusal: readFileSync(`${subject.dataDir}.log`, "utf8").trim().split("\n").at(-1) };
}

/** Returns one sentence for each thing that `earlier` has served, and `later` does not. */
export function lossesOf(earlier: Service, later: Service): string[] {
  if (earlier.addresses.length === 0) return [];
  if (later.refusal !== undefined) return [`it refuses: ${later.refusal}`];
  const read = earlier.current === undefined ? "local" : "current";
  const hasOtherKeys = earlier[read] !== undefined && earlier[read] !== later[read];
  return [
    ...earlier.addresses
      .filter((address) => !later.addresses.includes(address))
      .map((address) => `it does not answer at ${address}`),
    ...(hasOtherKeys ? [`its ${read} keys are ${JSON.stringify(later[read])}, not "${earlier[read]}"`] : []),
  ];
}
