import type { LogLevel } from "../../config/config.ts";
import type { Output } from "../context.ts";

const rankByLevel: Readonly<Record<LogLevel, number>> = { error: 0, warn: 1, info: 2, debug: 3 };

/**
 * Returns a function that writes log lines like `2026-01-02T03:04:05.678Z info  text`. It drops lines that are less
 * urgent than `settings.logLevel`, which may change at any time.
 */
export function logTo(
  output: Pick<Output, "write">,
  settings: { readonly logLevel: LogLevel },
  wallMs: () => number = Date.now,
): (level: LogLevel, line: string) => void {
  return (level, line) => {
    if (rankByLevel[level] > rankByLevel[settings.logLevel]) return;
    // Indent continuation lines, so that text received from another server cannot forge a log entry with a line feed.
    const text = line.replaceAll("\n", "\n  ");
    output.write(`${new Date(wallMs()).toISOString()} ${level.padEnd(5)} ${text}\n`);
  };
}
