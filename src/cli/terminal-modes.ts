import { nodeFs } from "../env/node-modules.ts";

/** Like `isatty`, without the 20 ms that node:tty takes to load. */
export function isTerminal(descriptor: number): boolean {
  const runtime = process as { binding?(name: string): { isTTY?(descriptor: number): boolean } };
  return (
    runtime.binding?.("tty_wrap").isTTY?.(descriptor) ??
    process.getBuiltinModule("node:tty").isatty(descriptor)
  );
}

/**
 * Keeps the runtime from changing the terminal when the process ends.
 *
 * Bun saves the terminal's modes at the start, and writes them back at the exit. A job in the background starts while the
 * shell edits its next line, with echo turned off. The end of that job would leave echo turned off. So this function closes
 * the terminal's descriptors first, and Bun cannot write the modes.
 */
export function keepTerminalModesAtExit(): void {
  // Without a terminal on stdout, Bun restores only modes that the program has changed.
  if (!isTerminal(1)) return;
  process.on("exit", () => {
    // A prompt is still open, so the modes must be restored.
    if (process.stdin.isRaw) return;
    for (const descriptor of [0, 1, 2]) if (isTerminal(descriptor)) nodeFs().closeSync(descriptor);
  });
}
