import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A client uses servers of another cluster that listen at a known address.",
  edits: [
    {
      file: "src/rpc/client-end.ts",
      from: "this.#cluster === undefined ? this.#hello : { ...this.#hello, clusterId: this.#cluster.clusterId };",
      to: "this.#hello;",
    },
    {
      file: "src/rpc/client-end.ts",
      from: "if (cluster === undefined || cluster.admits(reply.clusterId)) return this.#connected(connection, reply);",
      to: "if (cluster === undefined || cluster.admits(reply.clusterId) || reply.version > 0) return this.#connected(connection, reply);",
    },
  ],
  kinds: ["foreign", "kill", "isolate"],
  runsMax: 40,
};
