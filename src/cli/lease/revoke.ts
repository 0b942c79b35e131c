import { printDone } from "../output/output.ts";
import { commandOnLease } from "./one-lease.ts";

export const leaseRevokeCommand = commandOnLease(
  {
    name: "lease revoke",
    foreignNames: ["lease rm", "lease del", "lease delete", "lease remove", "lease release"],
    summary: "End a lease, and delete its keys",
    flags: [],
    details:
      "All keys of the lease are deleted in one step. If the lease belongs to a lock, its holder loses the lock.",
  },
  async (context, { settings }, { leases }, id) => {
    const existed = await leases.revoke(id);
    if (existed) printDone(context, settings, "OK", { ok: true });
    return existed;
  },
);
