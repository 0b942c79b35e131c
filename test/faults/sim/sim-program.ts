import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { type DatabaseOperation, describeDatabaseOperation } from "../history/database-operation.ts";
import { Workload } from "../history/workload.ts";
import type { ProgramPlan } from "./plan.ts";
import type { ClientWorld } from "./sim-client.ts";
import { SimProcess } from "./sim-process.ts";

/** All keys of the programs begin with this text, so that other clients do not change them. */
export const programPrefix = "db/";

/** A client program that works on many keys at once. It makes one call after the other. */
export class SimProgram {
  readonly name: string;
  readonly #plan: ProgramPlan;
  readonly #prng: Prng;
  readonly #process: SimProcess;
  readonly #workload: Workload;
  readonly #history: DatabaseOperation[];
  readonly #trace: ClientWorld["trace"];
  #left: number;
  #isActive = false;

  constructor(
    world: Pick<ClientWorld, "timeline" | "net" | "trace" | "addresses" | "login">,
    history: DatabaseOperation[],
    place: number,
    plan: ProgramPlan,
    prng: Prng,
  ) {
    const { timeline, net, trace, addresses } = world;
    this.name = `p${place + 1}`;
    this.#plan = plan;
    this.#prng = prng;
    this.#history = history;
    this.#trace = trace;
    this.#left = plan.operations;
    this.#process = new SimProcess(timeline, { name: this.name });
    let session = 0;
    const env = {
      clock: this.#process,
      net: net.of(this.#process, this.name),
      newName: () => `${this.name}/${++session}-${prng.u32().toString(36)}`,
    };
    const client = new KVClient(clientEndsOf(addresses, env), {
      env,
      timeoutMs: plan.timeoutMs,
      ...world.login,
    });
    const options = { client, name: this.name, prng: prng.fork(), now: () => timeline.stamp() };
    this.#workload = new Workload({ ...options, prefix: programPrefix });
  }

  /** The number of calls in flight. */
  get active(): number {
    return this.#isActive ? 1 : 0;
  }

  start(): void {
    if (this.#left === 0) return;
    this.#left--;
    this.#process.after(this.#prng.int(0, this.#plan.thinkMsMax), () => {
      void this.run().then(() => this.start());
    });
  }

  /** Makes no new calls by itself. */
  stop(): void {
    this.#left = 0;
  }

  /** Makes one call, and records it. */
  async run(): Promise<DatabaseOperation> {
    this.#isActive = true;
    const done = await this.#workload.run();
    this.#isActive = false;
    this.#history.push(done);
    this.#trace.add(() => describeDatabaseOperation(done));
    return done;
  }
}
