import { createRequire } from "node:module";

/** Loads node:tls at its first use. A process without TLS saves the time and the memory. */
export function nodeTls(): typeof import("node:tls") {
  return createRequire(process.execPath)("node:tls");
}

/** Loads node:crypto at its first use. */
export function nodeCrypto(): typeof import("node:crypto") {
  return createRequire(process.execPath)("node:crypto");
}
