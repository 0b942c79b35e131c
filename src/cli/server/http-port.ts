import type { ServerConfig } from "../../config/config.ts";
import type { HttpSettings } from "../../config/http-settings.ts";
import { realEnv } from "../../env/real-env.ts";
import type { HttpHost, ParsedTransaction } from "../../http/http-host.ts";
import { HttpServer } from "../../http/http-server.ts";
import { formatAddress } from "../../lib/address.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { KVServer } from "../../server/kv-server.ts";
import type { Settings } from "../context.ts";
import { parseJson } from "../transaction/json.ts";
import { resultFields } from "../transaction/results.ts";
import { runTransaction } from "../transaction/run-transaction.ts";
import { buildOfProgram } from "../version.ts";
import { saveInThread } from "./backup-thread.ts";

/**
 * Opens the HTTP port of a running server. The port closes when the server stops. Throws KvraftError if the port
 * cannot be opened.
 */
export function openHttpPort(
  server: KVServer,
  { http, limits }: Pick<ServerConfig, "limits"> & { readonly http: HttpSettings },
  log: HttpHost["log"],
  env: HttpHost["env"] = realEnv(),
): HttpServer {
  const { gateway, monitor, address } = server;
  const port = new HttpServer({
    env,
    limits,
    log,
    address,
    gateway,
    monitor,
    parseTransaction,
    settings: http,
    tls: server.security.tls,
    build: buildOfProgram(),
    saveBackup: saveInThread,
  });
  server.closeAtStop(() => port.close());
  const protocol = server.security.tls ? "HTTPS" : "HTTP";
  log(
    "info",
    `serves ${protocol} on ${formatAddress(http.listen)}, for up to ${gateway.connectionsMax} connections`,
  );
  return port;
}

const settings: Settings = {
  configPath: undefined,
  endpoints: undefined,
  timeoutMs: undefined,
  format: "json",
  encoding: "bytes",
};

function parseTransaction(json: Bytes): ParsedTransaction {
  const transaction = parseJson(json, settings, undefined);
  return async (client) => {
    const { revision, ...done } = await runTransaction(client, transaction);
    const json = () => {
      const { branch, results } = resultFields(settings, transaction, done);
      return { branch, revision, results };
    };
    return { revision, json };
  };
}
