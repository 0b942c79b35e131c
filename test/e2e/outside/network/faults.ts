/** Faults of a real network, on the bridge between machines in namespaces. They need iproute2 and nftables. */
import { type Machine, makeMachines, profiles } from "../../stock/machines.ts";
import { outputOf } from "../programs.ts";

export const faults = ["outage", "hole", "refused", "dropped flows", "resets", "loss", "throttle"] as const;
export type Fault = (typeof faults)[number];
/** As the machine with the fault sees it. */
export const directions = ["out", "in", "both"] as const;
export type Direction = (typeof directions)[number];
export const roles = ["leader", "follower"] as const;

export interface Row {
  readonly fault: Fault;
  readonly direction: Direction;
  readonly at: (typeof roles)[number];
  /** Whether the third member is down, so that the quorum needs the faulty link. */
  readonly isOneDown?: boolean;
}

export const allRows: readonly Row[] = faults.flatMap((fault) =>
  directions.flatMap((direction) => roles.map((at) => ({ fault, direction, at }))),
);

export const titleOf = ({ fault, direction, at, isOneDown }: Row) =>
  `${fault}, ${direction}, at the ${at}${isOneDown ? ", one down" : ""}`;

export async function makeLan(count: number): Promise<Machine[]> {
  const machines = await makeMachines(profiles["no IPv6"], count);
  // Without segmentation offload, the bridge sees packets of the size that a real link carries.
  await Promise.all(machines.map((machine) => shell(machine.launcher, "ip link set eth0 gso_max_segs 1")));
  return machines;
}

export const shell = (launcher: readonly string[], script: string) =>
  outputOf([...launcher, "sh", "-ec", script]);

const portsOf = (machines: readonly Machine[]) => `{ ${machines.map(({ name }) => `"v${name.slice(2)}"`)} }`;

/** Limits the rate at which a machine sends. */
export const limit = (machine: Machine, rate: string) =>
  shell(machine.launcher, `tc qdisc add dev eth0 root tbf rate ${rate} burst 16k latency 50ms`);

/** Returns the rules that drop the packets of all present connections between the machines. */
async function flowRules(machine: Machine, others: readonly Machine[]): Promise<string[]> {
  const filter = others.map(({ address }) => `dst ${address}`).join(" or ");
  const sockets = await shell(machine.launcher, `ss -Htn state established '( ${filter} )'`);
  const ports = new Set([...sockets.matchAll(/:(\d+)/g)].map(([, port]) => Number(port)));
  const chosen = [...ports].filter((port) => port >= 32_768);
  return chosen.length === 0 ? [] : ["sport", "dport"].map((end) => `tcp ${end} { ${chosen} }`);
}

/** These rules leave ARP alone, so that the machines seem to be behind a router. */
const rules = {
  outage: "ether type ip",
  hole: "ip length > 1450",
  "jumbo hole": "ip length > 8900",
  refused: "tcp flags & (syn | ack) == syn",
  loss: "ether type ip numgen random mod 100 < 5",
  "heavy loss": "ether type ip numgen random mod 100 < 10",
  throttle: "ether type ip limit rate over 15 kbytes/second",
};

/** Begins a fault between `machine` and the `others`. Resolves with a function that ends it. */
export async function begin(
  { fault, direction }: { fault: Fault | keyof typeof rules; direction: Direction },
  machine: Machine,
  others: readonly Machine[],
): Promise<() => Promise<unknown>> {
  const ways = [
    ...(direction === "in" ? [] : [[[machine], others]]),
    ...(direction === "out" ? [] : [[others, [machine]]]),
  ];
  if (fault === "resets") {
    for (const [senders, receivers] of ways)
      for (const sender of senders)
        await shell(sender.launcher, receivers.map(({ address }) => `ss -K dst ${address} 2>&1`).join("\n"));
    return async () => {};
  }
  const matches = fault === "dropped flows" ? await flowRules(machine, others) : [rules[fault]];
  const lines = ways.flatMap(([from, to]) =>
    matches.map((match) => `iifname ${portsOf(from)} oifname ${portsOf(to)} ${match} drop`),
  );
  const table = `table bridge ${machine.name}_${fault.replace(" ", "_")}`;
  const stdin = `${table} {\nchain faults {\ntype filter hook forward priority 0\n${lines.join("\n")}\n}\n}\n`;
  await outputOf([...machine.lanLauncher, "nft", "-f", "-"], { stdin });
  return () => shell(machine.lanLauncher, `nft delete ${table}`);
}

/** Begins an outage between two machines. The kernel ends it after `ms`, however busy this process is. */
export async function beginOutage(ms: number, direction: Direction, machine: Machine, other: Machine) {
  const [out, back] = [`${machine.address} . ${other.address}`, `${other.address} . ${machine.address}`];
  const ways = { out: [out], in: [back], both: [out, back] }[direction];
  const stdin = `table bridge outages
    delete table bridge outages
    table bridge outages {
      set ways { type ipv4_addr . ipv4_addr; timeout ${ms}ms; elements = { ${ways} }; }
      chain faults { type filter hook forward priority 0; ip saddr . ip daddr @ways drop; }
    }\n`;
  await outputOf([...machine.lanLauncher, "nft", "-f", "-"], { stdin });
}
