import { messageOf } from "../../lib/error.ts";

/** The timeout for notifying systemd, in ms. Normally systemd confirms the notification at once. */
const notifyTimeoutMs = 10_000;

/**
 * Tells systemd that the server has started, if the server runs in a unit with `Type=notify`. Calls `warn` on failure; the
 * server then keeps running.
 *
 * Runs the program `systemd-notify`, because the message is a datagram on a Unix socket, which Bun cannot send. The message
 * thus comes from a child process, so the unit needs `NotifyAccess=all`.
 */
export async function notifySystemd(warn: (line: string) => void): Promise<void> {
  if (!process.env["NOTIFY_SOCKET"]) return;
  const fail = (reason: string) =>
    warn(
      `Cannot tell systemd that the server has started: ${reason}; repair systemd-notify, or use Type=exec`,
    );
  try {
    const child = Bun.spawn(["systemd-notify", "--ready"], {
      stdout: "ignore",
      stderr: "pipe",
      timeout: notifyTimeoutMs,
    });
    const [status, complaint] = await Promise.all([child.exited, child.stderr.text()]);
    if (status !== 0) fail(complaint.trim() || `systemd-notify ended with status ${status}`);
  } catch (error) {
    fail(messageOf(error));
  }
}
