import type { Logger, LogLevel, ServerConfig } from "../../config/config.ts";
import { reloadConfig } from "../../config/reload.ts";
import { KvraftError } from "../../lib/error.ts";
import type { KVServer } from "../../server/kv-server.ts";
import type { Context } from "../context.ts";
import { readServerConfig, type ServerSource } from "./server-file.ts";

/**
 * Reloads the configuration on SIGHUP, and applies the settings that can change without a restart. If the new configuration
 * is invalid, no setting changes.
 */
export class ServerReload {
  readonly #context: Context;
  readonly #source: ServerSource;
  readonly #log: Logger;
  /** Holds the current log level. The log function reads it for each line, so that a change takes effect at once. */
  readonly #logSettings: { logLevel: LogLevel };
  #config: ServerConfig;
  #server: KVServer | undefined;
  /** Whether a reload is running. Signals that arrive during a reload cause one more reload after it. */
  #isUnderWay = false;
  #isAskedAgain = false;

  constructor(
    context: Context,
    source: ServerSource,
    config: ServerConfig,
    logSettings: { logLevel: LogLevel },
    log: Logger,
  ) {
    this.#context = context;
    this.#source = source;
    this.#config = config;
    this.#logSettings = logSettings;
    this.#log = log;
  }

  serve(server: KVServer): void {
    this.#server = server;
    server.reload(this.#config);
  }

  async run(): Promise<void> {
    this.#isAskedAgain = true;
    if (this.#isUnderWay) return;
    this.#isUnderWay = true;
    while (this.#isAskedAgain) {
      this.#isAskedAgain = false;
      await this.#reload();
    }
    this.#isUnderWay = false;
  }

  async #reload(): Promise<void> {
    try {
      const file = await readServerConfig(this.#context, this.#source, (text) => this.#log("warn", text));
      const { config, changed, restart } = reloadConfig(this.#config, file);
      this.#config = config;
      this.#logSettings.logLevel = config.logLevel;
      this.#server?.reload({ ...config, servers: file.servers });
      const what =
        changed.join(", ") || (restart.length > 0 ? "no change takes effect now" : "nothing has changed");
      this.#log("warn", `SIGHUP: read ${this.#source.path ?? "the environment"} again: ${what}`);
      if (restart.length > 0)
        this.#log("warn", `SIGHUP: these settings take effect at the next start: ${restart.join(", ")}`);
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#log("error", `SIGHUP: all settings stay as they are: ${error.message}`);
    }
  }
}
