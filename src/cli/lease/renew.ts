import { setTimeout as sleep } from "node:timers/promises";
import { hasCode, KVError, restartAdvice } from "../../client/kv-error.ts";
import type { Client, Context } from "../context.ts";
import { describeError } from "../exit-status.ts";
import { untilStopped } from "../interruption.ts";
import { printDone } from "../output/output.ts";
import { commandOnLease } from "./one-lease.ts";

/**
 * The longest pause between two renewals with --keep-alive, in ms. The command notices a revoked lease only at the next
 * renewal, so the pause must not be too long.
 */
const pauseMsMax = 60_000;

export const leaseRenewCommand = commandOnLease(
  {
    name: "lease renew",
    foreignNames: ["lease keep-alive", "lease keepalive", "lease refresh"],
    summary: "Give a lease its full TTL again",
    flags: [{ name: "keep-alive", summary: "renew again and again, until Ctrl-C or the end of the lease" }],
    details:
      "A lease that has ended cannot be renewed. With --keep-alive, the command outlasts failures of the servers.",
  },
  async (context, { settings, flags }, client, id) => {
    const ttlMs = await client.leases.renew(id);
    if (ttlMs === undefined) return false;
    printDone(context, settings, "OK", { lease: id, ttlMs });
    return !flags.has("keep-alive") || keepAlive(context, client, id, ttlMs);
  },
  ({ flags }) => flags.has("keep-alive"),
);

/** Renews the lease repeatedly. Resolves with true after Ctrl-C, and with false when the lease has expired or is revoked. */
function keepAlive(context: Context, client: Client, id: string, ttlMs: number): Promise<boolean> {
  return untilStopped(context, async (signal) => {
    for (;;) {
      try {
        if ((await client.leases.renew(id, { signal })) === undefined) return;
        await sleep(Math.min(ttlMs / 3, pauseMsMax), undefined, { signal });
      } catch (error) {
        if (!hasCode(error, "Deadline")) throw error;
        if (client.isClusterReplaced()) {
          const text = `Cannot renew the lease: the servers belong to another cluster now; ${restartAdvice}`;
          throw new KVError("not-done", "Unreachable", text);
        }
        context.stderr.write(`${describeError(error)}; trying again\n`);
      }
    }
  });
}
