/**
 * Directs the network through the schedule of figure 8 of the Raft paper. All followers but one lag, and the leader appends entries that
 * it cannot commit. Other members are elected in turn, and commit nothing either. Then one of these leaders returns with its
 * entries. Only packets are lost: large ones, as with a wrong MTU, or all between two machines.
 */
import { defaultHistory } from "../../../src/config/defaults.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { drawIncident } from "./draw-incident.ts";
import type { IncidentWorld } from "./incidents.ts";
import type { Incident, Plan } from "./plan.ts";
import type { SimMachine } from "./sim-machine.ts";

type Schedule = Extract<Incident, { kind: "uncommitted-terms" }>;

/** Heartbeats and votes pass, and most batches of entries do not. */
const packetBytesMax = 300;
const electionMsMax = 2000;
const delayMs = 100;
const pollMs = 5;

/** Yields the time to wait before each next step. */
export function* uncommittedTerms(world: IncidentWorld, schedule: Schedule): Generator<number> {
  const { net, machines, isElected } = world;
  const first = machines.find(({ isLeader }) => isLeader);
  const followers = machines.filter((each) => each !== first);
  if (first === undefined || followers.length < 2) return;
  const successor = followers[schedule.successor % followers.length];
  const laggards = followers.filter((each) => each !== successor);
  const othersOf = (machine: SimMachine) => machines.filter((each) => each !== machine);
  const narrow = (from: SimMachine, to: SimMachine) => net.impair(from.name, to.name, { packetBytesMax });
  const isolate = (machine: SimMachine) => {
    for (const { name } of othersOf(machine)) {
      net.cut(machine.name, name, "silent");
      net.cut(name, machine.name, "silent");
    }
  };
  const reconnect = (machine: SimMachine, others: readonly SimMachine[]) => {
    for (const { name } of others) {
      for (const [from, to] of [
        [machine.name, name],
        [name, machine.name],
      ]) {
        net.heal(from, to);
        net.impair(from, to, { packetBytesMax: undefined });
      }
      net.reset(machine.name, name);
    }
  };

  for (const laggard of laggards) for (const machine of othersOf(laggard)) narrow(machine, laggard);
  yield schedule.lagMs;
  for (const machine of followers) narrow(first, machine);
  yield schedule.appendMs;
  const leaders = [first];
  for (const leadMs of schedule.termsMs) {
    const previous = leaders.at(-1);
    isolate(previous);
    const absent = leaders.at(-2);
    if (absent !== undefined) {
      const present = othersOf(absent).filter((each) => each !== previous);
      reconnect(absent, present);
      for (const machine of present) narrow(absent, machine);
    }
    const next = () => machines.find((each) => isElected(each) && each !== previous);
    for (let ms = 0; ms < electionMsMax && next() === undefined; ms += pollMs) yield pollMs;
    const leader = next();
    if (leader === undefined) break;
    leaders.push(leader);
    for (const machine of othersOf(leader)) narrow(leader, machine);
    for (let ms = 0; ms < leadMs; ms += schedule.resetEveryMs) {
      const names = laggards.filter((each) => each !== leader).map(({ name }) => name);
      yield schedule.resetEveryMs - delayMs;
      // The leader refuses writes at once. So only the delay lets the reset meet a write that has no answer yet.
      for (const name of names) net.clog(name, leader.name, delayMs);
      yield delayMs;
      for (const name of names) {
        net.unclog(name, leader.name);
        net.reset(name, leader.name);
      }
    }
  }
  const [returning = first, last] = leaders.slice(-2);
  if (last !== undefined) isolate(last);
  reconnect(
    returning,
    othersOf(returning).filter((each) => each !== last),
  );
  yield schedule.returnMs;
  for (const machine of machines) reconnect(machine, othersOf(machine));
}

/**
 * Returns a world with only that incident, and with clients of etcd's API that wait for their writes as long as the servers
 * do. Its logs stay long, because a snapshot may hide the outcome of a write.
 */
export function withUncommittedTerms(plan: Plan, prng: Prng): Plan {
  const incidents = [500, 7500].map((atMs) => ({
    atMs,
    ...drawIncident(prng, "uncommitted-terms", plan.machines.length, plan.clients.length),
  }));
  return {
    ...plan,
    incidents,
    faultsMs: 14_000,
    isFormationDisturbed: false,
    etcdClients: 1,
    hasPatientWriters: true,
    // A member that catches up then decides about its writes between the entries.
    longCommandMs: 8,
    longCommandEvery: 3,
    valueBytesMax: 600,
    history: defaultHistory,
    weather: { ...plan.weather, lossPerMille: 0, delayPerMille: 0 },
    limits: { ...plan.limits, memtableBytes: prng.pick([600, 2000]), uncommittedBytes: 1 << 20 },
  };
}
