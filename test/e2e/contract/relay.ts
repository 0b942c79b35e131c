import { connect, createServer, type Server, type Socket } from "node:net";

/**
 * What a relay does with its connections. `silent` accepts them and passes nothing, as a frozen server does. `mute` passes
 * requests, and drops their answers. A connection that has lost bytes stays silent.
 */
export type RelayMode = "open" | "silent" | "mute";

/** Passes TCP from a port on loopback to another one, whatever the protocol. */
export class Relay {
  readonly port: number;
  mode: RelayMode = "open";
  /** The port to which each new connection leads. */
  target: number;
  accepted = 0;
  readonly #sockets = new Set<Socket>();
  #server: Server | undefined;

  constructor(port: number, target: number) {
    this.port = port;
    this.target = target;
    this.start();
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  start(): void {
    this.#server = createServer({ noDelay: true }, (near) => this.#serve(near)).listen(
      this.port,
      "127.0.0.1",
    );
  }

  /** Ends all connections. New ones still work. */
  reset(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Ends all connections, and refuses new ones until `start`. */
  stop(): void {
    this.#server?.close();
    this.reset();
  }

  #serve(near: Socket): void {
    this.accepted++;
    this.#sockets.add(near);
    near.on("error", () => {}).on("close", () => this.#sockets.delete(near));
    if (this.mode === "silent") return void near.resume();
    const far = connect({ port: this.target, host: "127.0.0.1", noDelay: true }).on("error", () => {});
    const pass = (from: Socket, to: Socket, drops: () => boolean) => {
      let hasDropped = false;
      from.on("data", (bytes) => {
        hasDropped ||= drops();
        if (!hasDropped) to.write(bytes);
      });
      from.on("close", () => drops() || to.end());
    };
    pass(near, far, () => this.mode === "silent");
    pass(far, near, () => this.mode !== "open");
  }
}
