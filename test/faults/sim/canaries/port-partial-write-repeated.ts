import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "When a socket takes only a part of a write, all of it is sent again.",
  edits: [{ file: "src/protocols/http1/socket-stream.ts", from: "bytes.slice(count)", to: "bytes.slice()" }],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
