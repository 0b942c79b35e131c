import { connect, type Socket } from "node:net";
import { anyOne, theLeader } from "./choices.ts";
import { type Fault, namesOf } from "./fault.ts";

/** The number of files and connections that each server may open (`limitedWrapper`). Its store has more files than that. */
export const descriptorsMax = 320;
/** The setting `limits.connections` of each server. Many more strangers connect at the same time. */
export const clientConnectionsMax = 150;
const strangersMax = 900;
const halfHandshake = Uint8Array.of(0x16, 3, 1, 2, 0, 1);

/**
 * Opens connections that never finish a hello. The server must refuse some of them, and still serve its members and
 * clients.
 */
const strangers: Fault = {
  name: "strangers without end",
  weight: 4,
  begin: async (stage, prng) => {
    const { nodes } = stage;
    const [victim] = await (prng.chance(1, 2) ? theLeader : anyOne)(stage, prng);
    if (victim === undefined) return undefined;
    const { ports, peerPorts, tls } = nodes.cluster;
    const port = (tls !== undefined && prng.chance(1, 2) ? peerPorts : ports)[victim]!;
    let refused = 0;
    const sockets = Array.from({ length: strangersMax }, (): Socket => {
      const socket = connect(port, "127.0.0.1");
      socket.on("close", () => refused++);
      socket.on("error", () => {});
      if (tls !== undefined) socket.write(halfHandshake);
      return socket;
    });
    let met = false;
    return {
      target: `${strangersMax} at ${namesOf([victim])}`,
      holdMs: prng.int(1_000, 4_000),
      heal: () => {
        met = refused > 0;
        for (const socket of sockets) socket.destroy();
      },
      met: () => met,
    };
  },
};

export const strangerFaults: readonly Fault[] = [strangers];
