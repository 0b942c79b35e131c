import { assert } from "../../../../../src/lib/assert.ts";
import { toUtf8 } from "../../../../../src/lib/bytes.ts";
import { GrpcConnection } from "../../grpc-connection.ts";
import type { Machine, Site } from "../site.ts";
import type { Sites } from "../sites.ts";
import type { EtcdModel } from "./etcd-model.ts";

/** Keeps a watch open at each member of a standby that forwards, and checks that one which cannot sends its clients away. */
export class MemberChecks {
  readonly #world: Sites;
  readonly #port: number;
  readonly #watches = new Map<Machine, { process; connection; isOpen: boolean; hasEnded: boolean }>();

  constructor(world: Sites, { address }: EtcdModel, standby: Site) {
    this.#world = world;
    this.#port = address.port;
    const look = (): void => {
      for (const machine of standby.machines) this.#look(machine);
      world.env.clock.after(200, look);
    };
    look();
  }

  /** Without faults, these members soon fail their probes, end their streams, and take no new ones. */
  async awaitRefusal(machines: readonly Machine[], cause = ""): Promise<void> {
    const what = "a member that cannot forward sends its clients elsewhere";
    const refuses = (machine) => !passes(machine, "ready") && !this.#watches.get(machine)?.isOpen;
    const hasCause = ({ server }) =>
      JSON.stringify(server?.monitor.health.conditions() ?? []).includes(cause);
    await this.#world.until(what, () => machines.every(refuses) && machines.every(hasCause), 20_000);
    await this.#world.sleep(500);
    assert(machines.every(refuses), `${what}, also when they come back`);
    assert(
      machines.every((machine) => passes(machine, "live")),
      "liveness does not depend on etcd",
    );
    this.#world.count("members that sent their clients elsewhere");
  }

  async awaitService(machines: readonly Machine[], what = "a member that can forward takes clients") {
    const serves = (machine) => passes(machine, "ready") && this.#watches.get(machine)?.isOpen;
    await this.#world.until(what, () => machines.every(serves), 30_000);
  }

  #look(machine: Machine): void {
    const { process, member, name } = machine;
    if (member === undefined) return;
    const { role, trouble } = member.standby.record;
    const hasHalted = role === "following" && trouble !== undefined && trouble.kind !== "unreachable";
    if (hasHalted && passes(machine, "ready")) this.#world.fail(`a halted member is not ready: ${name} is`);
    const last = this.#watches.get(machine);
    if (last?.process === process && !last.hasEnded) return;
    last?.connection.close();
    const connection = new GrpcConnection(this.#world.env, { host: name, port: this.#port }, 65_535);
    const watch = { process, connection, isOpen: false, hasEnded: false };
    const stream = connection.open("Watch", () => (watch.isOpen = true));
    stream.send({ createRequest: { key: toUtf8("unused") } });
    void stream.ended.then(() => Object.assign(watch, { isOpen: false, hasEnded: true }));
    this.#watches.set(machine, watch);
  }
}

export function passes({ server }: Machine, kind: "live" | "ready"): boolean {
  return server?.monitor.checks(kind).every(({ isOk }) => isOk) === true;
}
