/**
 * The modules of Node.js, loaded at their first use. Bun needs 3 to 20 ms for each, and `kvraft get` needs none of them.
 * Files that a client loads take them from here.
 */
import modules from "node:module";

function atFirstUse<Module>(name: string): () => Module {
  let loaded: Module | undefined;
  // webpack replaces each `createRequire` that it recognizes, and this one with undefined. Any absolute path finds the
  // runtime's own modules, and without /proc `process.execPath` may be relative.
  return () => (loaded ??= Reflect.get(modules, "createRequire")("/")(name) as Module);
}

export const nodeBuffer = atFirstUse<typeof import("node:buffer")>("node:buffer");
export const nodeCrypto = atFirstUse<typeof import("node:crypto")>("node:crypto");
export const nodeDiagnostics =
  atFirstUse<typeof import("node:diagnostics_channel")>("node:diagnostics_channel");
export const nodeDns = atFirstUse<typeof import("node:dns")>("node:dns");
export const nodeFs = atFirstUse<typeof import("node:fs")>("node:fs");
export const nodeHttp2 = atFirstUse<typeof import("node:http2")>("node:http2");
export const nodeNet = atFirstUse<typeof import("node:net")>("node:net");
export const nodeOs = atFirstUse<typeof import("node:os")>("node:os");
export const nodePath = atFirstUse<typeof import("node:path")>("node:path");
export const nodePerfHooks = atFirstUse<typeof import("node:perf_hooks")>("node:perf_hooks");
export const nodeTimers = atFirstUse<typeof import("node:timers")>("node:timers");
export const nodeTls = atFirstUse<typeof import("node:tls")>("node:tls");
export const nodeZlib = atFirstUse<typeof import("node:zlib")>("node:zlib");
