/** The situations in which a server is started: its directory, its configuration, its flags and its machine. */
import { Prng } from "../../../../../src/env/prng.ts";
import { profiles } from "../../../stock/machines.ts";

/** The machine is named db1. */
export const machines = {
  Debian: profiles.Debian,
  Docker: profiles.Docker,
  "no IPv6": profiles["no IPv6"],
  "db1 beside localhost": { ...profiles.Debian, hosts: "127.0.0.1 localhost HOSTNAME\n::1 localhost\n" },
};

const cluster = (name: string, port: number, ports = [5001, 5002, 5003]) => ({
  from: `${name}/${port}`,
  cluster: name,
  port,
  ports,
});
const grown = [5001, 5002, 5004];

/**
 * `from` is a directory that fixtures.ts makes, and `cluster` has those of the other members. `ports` is the list in the
 * server's configuration, and `port` is its own.
 */
export const directories = {
  "empty, alone": { port: 5001, ports: [5001] },
  "empty, of three": { ...cluster("founded", 5002), from: undefined },
  lone: cluster("lone", 5001, [5001]),
  "first founder": cluster("founded", 5001),
  "second founder": cluster("founded", 5002),
  "third founder": cluster("founded", 5003),
  joined: cluster("grown", 5004, grown),
  removed: { ...cluster("grown", 5003), from: "removed/5003" },
  restored: cluster("restored", 5002),
  "copy of another member": { ...cluster("founded", 5003), from: "founded/5002" },
  "old copy": { ...cluster("grown", 5002, grown), from: "founded/5002" },
  "founder under etcd's flags": cluster("etcd", 5002),
};

const hosts = ["127.0.0.1", "localhost", "db1", "0.0.0.0", "[::1]"];
/** On some machines, these hosts share their addresses. */
const redundantHosts = ["127.0.0.1", "localhost", "db1", "[::1]"];

/** Returns all lists of `length` different items, in each order. */
function arrangements(items: readonly string[], length: number): string[][] {
  if (length === 0) return [[]];
  return items.flatMap((first) =>
    arrangements(
      items.filter((item) => item !== first),
      length - 1,
    ).map((rest) => [first, ...rest]),
  );
}

/** The first value of each factor changes nothing. */
const ofMember = {
  directory: Object.keys(directories),
  list: ["unchanged", "reordered", "shrunk"],
  address: ["unchanged", "new"],
  command: ["server", "etcd"],
  flag: ["none", "join", "force"],
};
const ofNames = {
  spelling: ["127.0.0.1", "localhost", "db1"],
  listen: ["none", "0.0.0.0", "[::]", "127.0.0.1", "db1"],
  /** The addresses of etcd's API. */
  clients: [
    ...[...arrangements(hosts, 1), ...arrangements(hosts, 2), ...arrangements(redundantHosts, 3)].map(
      (list) => list.map((host) => `${host}:2379`).join(","),
    ),
    ...hosts.slice(0, 3).map((host) => `${host}:0`),
  ],
};
const surroundings = { machine: Object.keys(machines), others: ["down", "running"] };

export type Situation = Record<keyof (typeof ofMember & typeof ofNames & typeof surroundings), string>;

const plain = Object.fromEntries(
  Object.entries({ ...ofMember, ...ofNames, ...surroundings }).map(([name, [first]]) => [name, first]),
) as Situation;

function product(factors: Record<string, readonly string[]>): Partial<Situation>[] {
  return Object.entries(factors).reduce(
    (all, [name, values]) => all.flatMap((each) => values.map((value) => ({ ...each, [name]: value }))),
    [{}],
  );
}

/** Names the factors that differ from the plain situation. */
export function titleOf(situation: Situation): string {
  const named = Object.entries(situation).filter(
    ([name, value]) => name === "directory" || value !== plain[name],
  );
  return named.map(([name, value]) => `${name}: ${value}`).join("; ");
}

/**
 * Returns all combinations of the factors that make a member, and all combinations of each machine with each way to name
 * its ports, shuffled. The seed draws the factors that a combination leaves open, and mostly leaves them plain: most edits
 * together would only be refused.
 */
export function allSituations(seed: number): Situation[] {
  const prng = new Prng(seed);
  const { spelling, listen, clients } = ofNames;
  const alone = { command: ofMember.command, machine: surroundings.machine };
  const drawn = (factors, one: number, of: number) =>
    Object.fromEntries(
      Object.entries(factors).flatMap(([name, values]) =>
        prng.chance(one, of) ? [[name, prng.pick(values)]] : [],
      ),
    );
  const all = [
    ...product(ofMember).map((each) => ({ ...drawn(ofNames, 1, 8), ...drawn(surroundings, 1, 1), ...each })),
    ...[...product({ ...alone, spelling, listen }), ...product({ ...alone, clients })].map((each) => ({
      directory: prng.pick(["empty, alone", "lone"]),
      ...each,
    })),
  ].map(situationOf);
  const distinct = [...new Map(all.map((each) => [titleOf(each), each])).values()];
  const ranks = new Map(distinct.map((each) => [each, prng.u32()]));
  return distinct.sort((a, b) => ranks.get(a) - ranks.get(b));
}

/** A server without other members has no list to edit. */
export function situationOf(given: Partial<Situation>): Situation {
  const situation = { ...plain, ...given };
  const isAlone = directories[situation.directory].ports.length === 1;
  return isAlone ? { ...situation, list: "unchanged", others: "down" } : situation;
}
