import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import type { World } from "../../support/simulated/world.ts";

/**
 * What the servers do, as one client sees them. "silent": nothing arrives. "down": connections break, and dials are refused.
 * "unformed": connections break, and dials reach a server that has no cluster, and refuses each request.
 */
export type Servers = "sound" | "silent" | "down" | "unformed";

/** A client with a clock and a network of its own, so that many clients of one world can each have their own faults. */
export class WiredClient {
  readonly client: KVClient;
  /** Called after each timer, new connection, lost connection, and the first bytes after a request. */
  onStep = () => {};
  readonly #timers = new Set<{ ms: number; run: () => void }>();
  readonly #dials = new Set();
  readonly #sockets = new Set();
  #servers: Servers = "sound";
  #held: (() => void)[] = [];

  readonly #onEvent: () => void;

  /** `onEvent` is called whenever code of the client has run. */
  constructor(world: World, unformedPort: number, options, onEvent: () => void) {
    this.#onEvent = onEvent;
    const after = (ms, run) => {
      const entry = { ms, run };
      this.#timers.add(entry);
      const timer = world.clock.after(ms, () => {
        this.#timers.delete(entry);
        run();
        this.#step();
      });
      return {
        cancel: () => {
          if (this.#timers.delete(entry)) timer.cancel();
        },
      };
    };
    const clock = {
      monotonicMs: () => world.clock.monotonicMs(),
      wallMs: () => world.clock.wallMs(),
      after,
      soon: (run) => void after(0, run),
    };
    const connect = (host, port, opened, failed) => {
      const reached = { sound: port, silent: port, down: 1, unformed: unformedPort }[this.#servers];
      const entry = {};
      this.#dials.add(entry);
      const ended = (run) => {
        this.#dials.delete(entry);
        const result = run();
        this.#step();
        return result;
      };
      const dial = world.net.connect(
        host,
        reached,
        (socket) => ended(() => this.#wire(socket, opened)),
        (reason, kind) => ended(() => failed(reason, kind)),
      );
      return {
        cancel: () => {
          this.#dials.delete(entry);
          dial.cancel();
        },
      };
    };
    const env = { clock, net: { connect }, newName: () => `${world.prng.u32()}-${world.prng.u32()}` };
    this.client = new KVClient(clientEndsOf(world.addresses, env), { ...options, env });
  }

  /** What would keep a process alive. */
  get leftovers(): string[] {
    return [
      ...Array.from(this.#timers, ({ ms }) => `a timer of ${Math.round(ms)} ms`),
      ...Array.from(this.#dials, () => "a dial"),
      ...Array.from(this.#sockets, () => "a socket"),
    ];
  }

  set servers(servers: Servers) {
    this.#servers = servers;
    for (const deliver of this.#held.splice(0)) deliver();
    if (servers === "down" || servers === "unformed") for (const socket of this.#sockets) socket.terminate();
  }

  #step(): void {
    this.#onEvent();
    this.onStep();
  }

  #wire(socket, opened) {
    this.#sockets.add(socket);
    const handler = opened(socket);
    let answeredWrites = 0;
    const arrive = (run) => {
      if (this.#servers === "silent") this.#held.push(() => this.#sockets.has(socket) && run());
      else run();
    };
    return {
      data: (bytes) =>
        arrive(() => {
          const isStep = answeredWrites < socket.writeCount;
          answeredWrites = socket.writeCount;
          handler.data(bytes);
          if (isStep) this.#step();
          else this.#onEvent();
        }),
      drain: () => handler.drain(),
      ended: () => arrive(() => handler.ended()),
      closed: (reason) => {
        this.#sockets.delete(socket);
        handler.closed(reason);
        this.#step();
      },
    };
  }
}
