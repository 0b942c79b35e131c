import { clientEndsOf, KVClient, type KVError } from "../../../src/client/kv-client.ts";
import type { Dialer } from "../../../src/env/net/net.ts";
import { World } from "../../support/simulated/world.ts";

/** A client whose traffic a test can count and hold back. */
export class Program {
  readonly client: KVClient;
  /** How many bytes the servers have sent to the client. */
  receivedBytes = 0;
  /** A test adds to this number to make the client's clock jump, as it does after a pause of the process. */
  pausedMs = 0;
  #held: (() => void)[] | undefined;
  #dueTimers: (() => void)[] | undefined;

  constructor({ addresses, clock: time, net: wires }: World) {
    const net: Dialer = {
      connect: (host, port, opened, failed) =>
        wires.connect(
          host,
          port,
          (socket) => {
            const handler = opened(socket);
            let isOpen = true;
            return {
              data: (bytes) => {
                this.receivedBytes += bytes.length;
                const copy = bytes.slice();
                if (this.#held === undefined) handler.data(copy);
                else this.#held.push(() => isOpen && handler.data(copy));
              },
              drain: () => handler.drain(),
              ended: () => handler.ended(),
              closed: (reason) => {
                isOpen = false;
                handler.closed(reason);
              },
            };
          },
          failed,
        ),
    };
    const clock = {
      monotonicMs: () => time.monotonicMs() + this.pausedMs,
      // Nothing may depend on the wall clock of a client.
      wallMs: () => 0,
      after: (ms: number, run: () => void) => {
        let isCancelled = false;
        const timer = time.after(ms, () =>
          this.#dueTimers === undefined ? run() : this.#dueTimers.push(() => isCancelled || run()),
        );
        return {
          cancel: () => {
            isCancelled = true;
            timer.cancel();
          },
        };
      },
      soon: time.soon.bind(time),
    };
    this.client = new KVClient(clientEndsOf(addresses, { clock, net }), { env: { clock, net } });
  }

  /** Like SIGSTOP: no timer fires and no answer arrives, until the test calls the returned function. */
  pause(): () => void {
    const [due, deliver] = [[], this.holdAnswers()];
    this.#dueTimers = due;
    return () => {
      this.#dueTimers = undefined;
      for (const run of due) run();
      deliver();
    };
  }

  /** The client receives nothing until the test calls the returned function. Its requests still arrive. */
  holdAnswers(): () => void {
    const held: (() => void)[] = [];
    this.#held = held;
    return () => {
      this.#held = undefined;
      for (const deliver of held) deliver();
    };
  }
}

export interface Stage {
  readonly world: World;
  readonly client: KVClient;
  /** Returns another client, which is connected to the leader. */
  program(): Promise<Program>;
  sleep(ms: number): Promise<void>;
}

/** Returns a test that runs with real servers and clients in virtual time. */
export function onStage(run: (stage: Stage) => Promise<void>, servers = 1, seed = 1): () => Promise<void> {
  return async () => {
    const world = new World(servers, seed);
    world.start();
    const sleep = (ms: number) => new Promise<void>((resume) => world.clock.after(ms, resume));
    const program = async () => {
      const made = new Program(world);
      await made.client.delete("first write");
      return made;
    };
    const { client } = await world.wait(program());
    await world.wait(run({ world, client, program, sleep }));
  };
}

/** Returns the error of a call. `expect(...).rejects` cannot be used, because it blocks while it waits. */
export async function errorOf(call: PromiseLike<unknown>): Promise<KVError> {
  try {
    await call;
  } catch (error) {
    return error as KVError;
  }
  throw new Error("The call has succeeded");
}

export function aborted(signal: AbortSignal): Promise<KVError> {
  if (signal.aborted) return Promise.resolve(signal.reason);
  return new Promise((resolve) => signal.addEventListener("abort", () => resolve(signal.reason)));
}
