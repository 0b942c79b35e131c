import { createRequire } from "node:module";

/** Loads node:tls lazily, to save startup time and memory in processes that do not use TLS. */
export function nodeTls(): typeof import("node:tls") {
  return createRequire(process.execPath)("node:tls");
}

/** Loads node:crypto at its first use. */
export function nodeCrypto(): typeof import("node:crypto") {
  return createRequire(process.execPath)("node:crypto");
}
