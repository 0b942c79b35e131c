import { closeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { ServerConfig } from "../../config/config.ts";
import { defaultNotifyWhen } from "../../config/defaults.ts";
import { messageOf } from "../../lib/error.ts";
import type { KVServer } from "../../server/kv-server.ts";

/** The timeout for notifying systemd, in ms. Normally systemd confirms the notification at once. */
const notifyTimeoutMs = 10_000;
const checkEveryMs = 50;
const extendEveryMs = 1_000;
const extendByMs = 90_000;
/** An import can block the event loop, so it gets its time in advance. */
const importMsMax = 3_600_000;
/** Constants of Linux. */
const [unixFamily, datagramType, dontWait] = [1, 2, 0x40];

/**
 * Tells systemd that the server has started, if it runs in a unit with `Type=notify` (sd_notify(3)). With `notifyWhen`,
 * extends the unit's timeout while the server imports its data or waits for its cluster. A failure is only a warning.
 */
export async function notifySystemd(
  starting: Promise<KVServer>,
  { notifyWhen = defaultNotifyWhen }: ServerConfig,
  warn: (line: string) => void,
): Promise<void> {
  const path = process.env["NOTIFY_SOCKET"];
  if (!path) return;
  let server: KVServer | undefined;
  // The caller reports a start that fails. Neither this promise nor a timer here keeps the process alive then.
  const started = starting.then(
    (given) => {
      server = given;
    },
    () => {},
  );
  const isReady = (): boolean => server?.monitor.isWorking === true;
  const send = senderTo(path);
  try {
    for (let waitedMs = 0; notifyWhen === "ready" && !isReady(); waitedMs += checkEveryMs) {
      if (server?.services.member === undefined && waitedMs % extendEveryMs === 0)
        // READY=1 may still arrive in time, and its own failure is reported.
        await send(`EXTEND_TIMEOUT_USEC=${(server === undefined ? importMsMax : extendByMs) * 1000}`).catch(
          () => {},
        );
      await sleep(checkEveryMs, undefined, { ref: false });
    }
    await started;
    if (server !== undefined) await send("READY=1");
  } catch (error) {
    warn(
      `Cannot tell systemd that the server has started: ${messageOf(error)}; repair that, or use Type=exec`,
    );
  }
}

/** By default systemd hears only the main process. Bun has no datagrams on Unix sockets, so the C library sends them. */
function senderTo(path: string): (message: string) => Promise<void> {
  try {
    const { socket, connect, send } = (require("bun:ffi") as typeof import("bun:ffi")).dlopen("libc.so.6", {
      socket: { args: ["i32", "i32", "i32"], returns: "i32" },
      connect: { args: ["i32", "ptr", "u32"], returns: "i32" },
      send: { args: ["i32", "ptr", "u64", "i32"], returns: "i64" },
    }).symbols;
    const address = Buffer.concat([Uint8Array.of(unixFamily, 0), Buffer.from(path.replace(/^@/, "\0"))]);
    const isTaken = (message: string): boolean => {
      const descriptor = socket(unixFamily, datagramType, 0);
      try {
        if (connect(descriptor, address, address.length) < 0)
          throw new Error(`the socket ${path} takes no message`);
        return send(descriptor, Buffer.from(message), message.length, dontWait) >= 0;
      } finally {
        if (descriptor >= 0) closeSync(descriptor);
      }
    };
    return async (message) => {
      // All units share systemd's queue, which is often full while a machine boots.
      while (!isTaken(message)) await sleep(checkEveryMs, undefined, { ref: false });
    };
  } catch {
    return sendByProgram;
  }
}

/** For a machine where the C library cannot be called. The unit then needs `NotifyAccess=all`. */
async function sendByProgram(message: string): Promise<void> {
  const child = Bun.spawn(["systemd-notify", message], {
    stdout: "ignore",
    stderr: "pipe",
    timeout: notifyTimeoutMs,
  });
  const [status, complaint] = await Promise.all([child.exited, child.stderr.text()]);
  if (status !== 0) throw new Error(complaint.trim() || `systemd-notify ended with status ${status}`);
}
