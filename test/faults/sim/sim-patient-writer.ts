import type { Prng } from "../../../src/env/prng.ts";
import { GrpcConnection } from "./grpc-connection.ts";
import { etcdPort } from "./sim-etcd-client.ts";
import { SimProcess } from "./sim-process.ts";

/**
 * A client of the etcd port that stays with one member, and sends puts at a steady rate without waiting for the answers. It
 * cancels no call, so its member keeps each write through several terms.
 */
export class SimPatientWriter {
  readonly active = 0;
  readonly #world;
  readonly #machine;
  readonly #prng: Prng;
  readonly #process: SimProcess;
  #connection: GrpcConnection | undefined;
  #number = 0;
  #isStopped = false;

  constructor(world, machine, prng: Prng) {
    [this.#world, this.#machine, this.#prng] = [world, machine, prng];
    this.#process = new SimProcess(world.timeline, { name: `p${machine.place + 1}` });
  }

  start(): void {
    this.#process.after(this.#prng.int(10, 250), () => {
      if (this.#isStopped) return this.#connection?.close();
      this.#put();
      this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #put(): void {
    const { name } = this.#process;
    if (!this.#connection?.isUsable) {
      const env = { clock: this.#process, net: this.#world.net.of(this.#process, name) };
      this.#connection = new GrpcConnection(env, { host: this.#machine.host, port: etcdPort }, 1_000_000);
    }
    const { timeline, history } = this.#world;
    const key = `patient/${name}.${++this.#number}`;
    const put = { operation: "put", key, value: key.padEnd(400) };
    const told = { ...put, client: name, start: timeline.stamp(), end: timeline.stamp(), outcome: "unknown" };
    history.push(told);
    const succeed = () => Object.assign(told, { end: timeline.stamp(), outcome: "ok" });
    this.#connection.open("Put", succeed).send(put, true);
  }
}
