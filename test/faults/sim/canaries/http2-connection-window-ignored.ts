import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A response takes no room from the window of its connection.",
  edits: [{ file: "src/protocols/http2/stream.ts", from: "this.#multiplexer.sendWindow -= length;", to: "" }],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
