import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A response takes no room from the window of its stream.",
  edits: [{ file: "src/protocols/http2/stream.ts", from: "    this.sendWindow -= length;", to: "" }],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
