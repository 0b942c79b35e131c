import type { LogFormat, LogLevel } from "../../config/config.ts";
import { defaultLogFormat, defaultLogLevel } from "../../config/defaults.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import { withoutControls } from "../../lib/text.ts";
import type { Output } from "../context.ts";

const rankByLevel: Readonly<Record<LogLevel, number>> = { error: 0, warn: 1, info: 2, debug: 3 };
/** The journal of systemd takes the priority of a line from such a prefix, and removes it (sd-daemon(3)). */
const journalPrefixByLevel: Readonly<Record<LogLevel, string>> = {
  error: "<3>",
  warn: "<4>",
  info: "<6>",
  debug: "<7>",
};

/** The rate limit's time window, in ms. At most `linesPerKindMax` similar lines are logged in each window. */
const windowMs = 10_000;
/**
 * At most this many similar lines are logged per `windowMs`. This is enough to log the same message about each member of a
 * typical cluster.
 */
const linesPerKindMax = 20;
/**
 * The maximum number of kinds of log lines that get their own rate limit in one time window. Two lines are of the same kind
 * if they differ only in numbers, ids and quoted text. All further kinds share one rate limit per log level. Without this
 * maximum, lines with text from clients could create enough kinds to fill the memory.
 */
const kindsMax = 200;

interface Kind {
  readonly level: LogLevel;
  count: number;
  lastLine: string;
}

/**
 * The log of a server. Each entry is one line, in one of two formats:
 *
 *     2026-01-02T03:04:05.678Z warn  slow get from 10.0.0.7:4711 ... (and 812 more)
 *     {"time":"2026-01-02T03:04:05.678Z","level":"warn","message":"slow get from 10.0.0.7:4711 ...","more":812}
 *
 * Each kind of line has its own rate limit. Two lines are of the same kind if they differ only in numbers, ids and quoted
 * text. Lines over the limit are suppressed. Every `windowMs`, the log writes the last suppressed line of each kind, and
 * adds how many more were suppressed.
 */
export class ServerLog {
  /** Lines less severe than this level are dropped. `logLevel` and `logFormat` may be changed at any time. */
  logLevel: LogLevel = defaultLogLevel;
  logFormat: LogFormat = defaultLogFormat;
  /** Whether JSON lines also have etcd's fields `ts` and `msg`. */
  hasEtcdFields = false;
  readonly #output: Pick<Output, "write">;
  readonly #clock: Clock;
  readonly #isJournal: boolean;
  readonly #kinds = new Map<string, Kind>();
  #windowEnd: Timer | undefined;
  #isClosed = false;
  #lastMessage = "";

  constructor(output: Pick<Output, "write">, clock: Clock, isJournal = false) {
    this.#output = output;
    this.#clock = clock;
    this.#isJournal = isJournal;
  }

  readonly log = (level: LogLevel, line: string): void => {
    if (rankByLevel[level] > rankByLevel[this.logLevel]) return;
    if (this.#isClosed) return this.#write(level, line, 0);
    this.#windowEnd ??= this.#clock.after(windowMs, () => this.#endWindow());
    let name = `${level} ${line.slice(0, 200).replaceAll(/"[^"]*"?|[\da-f.:]*\d[\da-f.:]*/g, "#")}`;
    if (!this.#kinds.has(name) && this.#kinds.size >= kindsMax) name = level;
    const kind = this.#kinds.get(name) ?? { level, count: 0, lastLine: line };
    this.#kinds.set(name, kind);
    kind.lastLine = line;
    if (++kind.count <= linesPerKindMax) this.#write(level, line, 0);
  };

  /**
   * Writes summaries of the lines that the rate limit has suppressed. Also turns the rate limit off, so that its timer
   * cannot delay the exit of the process.
   */
  close(): void {
    this.#isClosed = true;
    this.#endWindow();
  }

  /** Calls `close`, then logs `error` as the last line. Does not repeat `error` if the log already ends with it. */
  closeWith(error: string): void {
    this.close();
    if (this.#lastMessage !== error) this.log("error", error);
  }

  #endWindow(): void {
    this.#windowEnd?.cancel();
    this.#windowEnd = undefined;
    for (const { level, count, lastLine } of this.#kinds.values())
      if (count > linesPerKindMax) this.#write(level, lastLine, count - linesPerKindMax - 1);
    this.#kinds.clear();
  }

  #write(level: LogLevel, message: string, more: number): void {
    this.#lastMessage = message;
    const time = new Date(this.#clock.wallMs()).toISOString();
    const prefix = this.#isJournal ? journalPrefixByLevel[level] : "";
    if (this.logFormat === "json") {
      const ofEtcd = this.hasEtcdFields && { ts: time, msg: message };
      const json = JSON.stringify({ time, level, message, ...ofEtcd, ...(more > 0 && { more }) });
      this.#output.write(`${prefix}${withoutControls(json)}\n`);
      return;
    }
    // Replace line feeds and control characters, so that untrusted text cannot forge a log entry or control the terminal.
    const text = withoutControls(message.replaceAll("\n", " | ").replaceAll(/\p{Cc}/gu, "?"));
    this.#output.write(
      `${prefix}${time} ${level.padEnd(5)} ${text}${more > 0 ? ` (and ${more} more)` : ""}\n`,
    );
  }
}
