import { type Address, parseFindableAddress } from "../../address/address.ts";
import type { Logger, ServerConfig } from "../../config/config.ts";
import { defaultLogFormat } from "../../config/defaults.ts";
import { BunClock } from "../../env/bun-clock.ts";
import { isReadOnlyDisk } from "../../env/error-code.ts";
import { ignoreUnusedSignals } from "../../env/unused-signals.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { checkWorkingDirectory } from "../../offline/working-directory.ts";
import type { KVServer } from "../../server/kv-server.ts";
import { defineCommand, parsedFlag, usageError } from "../args.ts";
import type { Call, Context, Flag } from "../context.ts";
import { exitStatus, exitStatusOf } from "../exit-status.ts";
import { stderrFor, tellWarning } from "../output/messages.ts";
import { printDone } from "../output/output.ts";
import { isStderrJournal } from "./journal.ts";
import { ServerLog } from "./log.ts";
import { logOutputOf } from "./log-output.ts";
import { notifySystemd } from "./notify-systemd.ts";
import {
  checkForgottenFile,
  checkSource,
  earlyLogFormat,
  readServerConfig,
  type ServerSource,
} from "./server-file.ts";
import { ServerReload } from "./server-reload.ts";
import { announceReady } from "./start-messages.ts";

/**
 * When the server has stopped, the process ends after at most this many milliseconds, even if a connection or a timer
 * is still open.
 */
const lingerMs = 2_000;

const tryingAdvice = [
  "",
  "  Write one:            kvraft init",
  "  Then start it:        kvraft server kvraft.yml",
  "  Or try three servers: kvraft dev",
  // Only a container runs kvraft as its first process.
  ...(process.pid === 1 ? ["  Or try this image:    run IMAGE dev --etcd --listen 0.0.0.0"] : []),
].join("\n");

export const settingFlags = [
  { name: "me", value: "N", summary: "this server's index in the list of servers, from 0" },
  {
    name: "log-level",
    value: "error|warn|info|debug",
    summary: "how much to log (default: info)",
  },
  { name: "log-format", value: "text|json", summary: "json writes one object on each line" },
] as const satisfies readonly Flag[];

export const serverCommand = defineCommand({
  name: "server",
  summary: "Run a server, alone or as a member of a cluster",
  usage: "[config.yml]",
  argumentsMin: 0,
  argumentsMax: 1,
  isShellOnly: true,
  flags: [
    {
      name: "join",
      value: "HOST:PORT",
      summary: "become a learner of that server's cluster; the data directory must be empty",
    },
    {
      name: "force-new-cluster",
      summary: "after the loss of a majority: go on alone, with the data of this server",
    },
    { name: "create-key", summary: "at the first start of a single server: write the file of clusterKey" },
    ...settingFlags,
    { name: "check-config", summary: "say whether the configuration can be used, and end" },
    {
      name: "exit-with-stdin",
      summary: "stop when stdin ends: for a parent that may die",
      isHidden: true,
    },
  ],
  details: [
    "kvraft init writes a configuration, and kvraft config example explains every setting. The smallest file is:",
    "",
    "  servers: [localhost:5001]",
    "",
    "Add the line http: 8001 for the web console. The data is kept in data/server1 below the working directory, unless",
    "the file sets dataDir. The server logs to stderr, and says there when it is ready.",
    "",
    "Each setting is also a variable, such as KVRAFT_DATADIR or KVRAFT_LIMITS_KEYBYTES. Flags override variables, and",
    "variables override the file. With KVRAFT_SERVERS, no file is needed.",
    "",
    "With --join, a new server copies the data of a cluster, and kvraft member add then makes it a voter. Its file needs",
    "to list all members. The flag matters only until the server has the data.",
    "",
    "--force-new-cluster makes this server the only member of a new cluster, with its keys, leases and users. It is",
    "refused while another member reports a leader, and counts once, until a start without it. Move the data",
    "directories of the other members aside before they start again.",
    "",
    "Ctrl-C and SIGTERM stop the server cleanly, and a second signal ends it at once. SIGHUP reloads the configuration,",
    "or stops the server if stderr is a terminal.",
    "",
    "Exit status:",
    "  0  it was asked to stop",
    "  1  a fault has stopped it",
    "  2  it cannot use its configuration, data directory or port",
    "  3  a later start may succeed: the machine lacks its address, or the disk is full",
  ].join("\n"),
  examples: [
    "kvraft server kvraft.yml",
    "kvraft server --check-config kvraft.yml",
    "kvraft server server2.yml --join 127.0.0.1:5001",
  ],
  run: async (context, call): Promise<number> => {
    const source = sourceOf(call, call.flags.has("force-new-cluster"));
    if (source.path === undefined) await checkForgottenFile(context, call);
    checkSource(context, call, source, serverCommand, tryingAdvice);
    const join = parsedFlag(call, "join", serverCommand, "the host:port of a member", parseFindableAddress);
    const createsKey = call.flags.has("create-key");
    if (createsKey && (join !== undefined || call.flags.has("check-config")))
      throw usageError(
        "--create-key is for the start of a new cluster; leave it out beside --join and --check-config",
        serverCommand,
      );
    if (!call.flags.has("check-config"))
      return runWithLog(context, source, {
        join,
        createsKey,
        endsWithStdin: call.flags.has("exit-with-stdin"),
      });
    const formatted = { ...context, stderr: stderrFor(call.settings.format, context.stderr) };
    const config = await readServerConfig(formatted, source);
    for (const text of await checkWorkingDirectory(source, config)) tellWarning(formatted, text);
    const { checkServer } = await import("../../server/assembly/assemble.ts");
    await checkServer(config, (_, line) => formatted.stderr.write(`kvraft: warning: ${line}\n`));
    printDone(context, call.settings, "OK", { valid: true });
    return exitStatus.done;
  },
});

export function sourceOf(call: Call<"me" | "log-level" | "log-format">, isForced = false): ServerSource {
  const [path] = call.positionals;
  const flags = new Map<string, string>();
  if (call.settings.format === "json") flags.set("logFormat", "json");
  if (isForced) flags.set("forceNewCluster", "true");
  const flagBySetting = { me: "me", logLevel: "log-level", logFormat: "log-format" } as const;
  for (const [setting, flag] of Object.entries(flagBySetting)) {
    const text = call.flags.get(flag);
    if (typeof text === "string") flags.set(setting, text);
  }
  return { path, flags };
}

interface RunOptions {
  readonly createsKey?: boolean;
  /** The address of any member of an existing cluster, through which this server joins. Undefined without --join. */
  readonly join: Address | undefined;
  readonly endsWithStdin: boolean;
}

/** Reads the configuration and runs the server. If the server cannot start, writes the error to the server's log. */
export async function runWithLog(
  context: Context,
  source: ServerSource,
  options: RunOptions,
): Promise<number> {
  let serverLog = new ServerLog(context.stderr, new BunClock(), isStderrJournal());
  ignoreUnusedSignals((signal) =>
    serverLog.log("info", `${signal} is ignored; a rotated log file needs no signal`),
  );
  try {
    serverLog.logFormat = await earlyLogFormat(context, source);
    const warnings = new Set<string>();
    const config = await readServerConfig(context, source, (text) => warnings.add(text));
    // The first log stays for stderr alone, because it knows whether that is the journal.
    if (config.logTo?.some((target) => target !== "stderr"))
      serverLog = new ServerLog(logOutputOf(context, config.logTo), new BunClock());
    serverLog.logLevel = config.logLevel;
    serverLog.logFormat = config.logFormat ?? defaultLogFormat;
    serverLog.hasEtcdFields = config.etcd?.dialect === true;
    for (const text of [...warnings, ...(await checkWorkingDirectory(source, config))])
      serverLog.log("warn", text);
    if (options.createsKey) await (await import("./create-key.ts")).createMissingKey(config, serverLog.log);
    return await runServer(context, source, config, serverLog, options);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    // The summaries of suppressed lines come first, so that the log ends with the cause.
    serverLog.close();
    // A configuration can have several problems, and a migration several commands. Each one gets its own line.
    for (const line of error.code === "CONFIG" || error.code === "FORMAT"
      ? error.message.split("\n")
      : [error.message])
      serverLog.log("error", line);
    // A later start may succeed without a change of the configuration, so systemd must be allowed to try again.
    const isTemporary = error.code === "NO_ADDRESS" || error.code === "NO_SPACE" || isReadOnlyDisk(error);
    return isTemporary ? exitStatus.notDone : exitStatusOf(error);
  } finally {
    serverLog.close();
  }
}

/**
 * Runs a server until a signal or an error stops it. If `endsWithStdin` is set, the server also stops when stdin closes.
 * Returns the exit status.
 */
async function runServer(
  context: Context,
  source: ServerSource,
  config: ServerConfig,
  serverLog: ServerLog,
  { join, endsWithStdin }: RunOptions,
): Promise<number> {
  const { log } = serverLog;
  const reload = new ServerReload(context, source, config, serverLog, log);
  const stopRequest = new StopRequest(log, context.stderr.isTerminal ? undefined : reload);
  stopRequest.listen(endsWithStdin);
  try {
    const { assembleServer } = await import("../../server/assembly/assemble.ts");
    const starting = assembleServer(config, { log, ...(join && { join }) }, stopRequest.signal);
    void notifySystemd(starting, config, (line) => log("warn", line));
    const server = await starting.catch(async (error: unknown) => {
      if (!(error instanceof KvraftError) || error.code !== "FORMAT") throw error;
      const { refuseOldDirectories } = await import("../../offline/version-0.1/migration.ts");
      refuseOldDirectories([{ dataDir: config.dataDir, configPath: source.path }], config.servers.length > 1);
      throw error;
    });
    if (!config.etcd?.dialect) void announceReady(server, config, source.path, log);
    reload.serve(server);
    stopRequest.serve(server);
    const fault = await Promise.race([server.stopped, stopRequest.failed]);
    if (fault === undefined) return exitStatus.done;
    serverLog.closeWith(fault.message);
    // Exit with status 2 (usage error) for the faults that mean a wrong setup, even if the server notices them only
    // after it has started:
    // - IDENTITY: the data directory does not match the cluster.
    // - LEVEL: the cluster needs a newer version of kvraft.
    // - USAGE: the cluster key is too weak for a new cluster.
    return ["IDENTITY", "LEVEL", "USAGE"].includes(fault.code) ? exitStatus.usage : exitStatus.fault;
  } catch (error) {
    if (error !== stopRequest.signal.reason) throw error;
    return exitStatus.done;
  } finally {
    stopRequest.unlisten();
    setTimeout(() => process.exit(), lingerMs).unref();
  }
}

/**
 * Stops the server on a signal, or when stdin closes if --exit-with-stdin is given. If that happens while the server is
 * still starting, the server is stopped after it has started. An import ends at once.
 */
class StopRequest {
  readonly #log: Logger;
  readonly #reload: ServerReload | undefined;
  readonly #failed = Promise.withResolvers<KvraftError>();
  readonly #asked = new AbortController();
  readonly signal: AbortSignal = this.#asked.signal;
  #server: KVServer | undefined;
  readonly #onTerminate = () => this.#signal("SIGTERM", exitStatus.terminated);
  readonly #onInterrupt = () => this.#signal("SIGINT", exitStatus.interrupted);
  readonly #onHangUp = () => this.#hangUp();
  readonly #onInputEnd = () => this.#ask("stdin ended");

  /**
   * If `reload` is given, SIGHUP reloads the configuration. Otherwise SIGHUP means that the terminal has closed, and stops
   * the server.
   */
  constructor(log: Logger, reload: ServerReload | undefined) {
    this.#log = log;
    this.#reload = reload;
  }

  /**
   * Resolves only if stopping the server fails, and gives the error. The caller must then exit the process, so that no
   * half-stopped server keeps running.
   */
  get failed(): Promise<KvraftError> {
    return this.#failed.promise;
  }

  listen(endsWithStdin: boolean): void {
    process.on("SIGTERM", this.#onTerminate);
    process.on("SIGINT", this.#onInterrupt);
    // Keep the SIGHUP listener until the process ends (`unlisten` does not remove it). A closing terminal may send SIGHUP
    // several times, and a SIGHUP that finds no listener kills the process at once.
    process.on("SIGHUP", this.#onHangUp);
    if (!endsWithStdin) return;
    for (const event of ["end", "close", "error"]) process.stdin.on(event, this.#onInputEnd);
    process.stdin.resume();
  }

  unlisten(): void {
    process.off("SIGTERM", this.#onTerminate);
    process.off("SIGINT", this.#onInterrupt);
    for (const event of ["end", "close", "error"]) process.stdin.off(event, this.#onInputEnd);
    process.stdin.pause();
  }

  serve(server: KVServer): void {
    this.#server = server;
    if (this.signal.aborted) this.#run();
  }

  #signal(name: string, status: number): void {
    if (this.signal.aborted) process.exit(status);
    this.#ask(name);
  }

  #hangUp(): void {
    if (this.#reload === undefined) this.#ask("SIGHUP: the terminal is gone");
    else if (!this.signal.aborted) void this.#reload.run();
  }

  #ask(cause: string): void {
    if (this.signal.aborted) return;
    this.#asked.abort();
    this.#log("info", `stopping: ${cause}`);
    this.#run();
  }

  #run(): void {
    this.#server?.stop().catch((cause: unknown) => {
      const code = cause instanceof KvraftError ? cause.code : "IO_ERROR";
      this.#failed.resolve(new KvraftError(code, `Cannot stop in order: ${messageOf(cause)}`, { cause }));
    });
  }
}
