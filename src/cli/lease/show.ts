import { writeKey } from "../kv/record-lines.ts";
import { LineWriter } from "../output/line-writer.ts";
import { jsonField, jsonLine } from "../output/output.ts";
import { leaseFields, writeLease } from "./list.ts";
import { commandOnLease } from "./one-lease.ts";

export const leaseShowCommand = commandOnLease(
  {
    name: "lease show",
    foreignNames: ["lease timetolive", "lease ttl", "lease get", "lease info"],
    summary: "Print the remaining time and the keys of a lease",
    flags: [],
    details:
      "The first line is that of kvraft lease list. Each further line is a key that is attached to the lease.",
  },
  async ({ stdout }, { settings }, { leases }, id) => {
    const lease = await leases.show(id);
    if (lease === undefined) return false;
    if (settings.format === "json") {
      const keys = lease.keys.map((key) => jsonField("key", key, settings.encoding));
      stdout.write(jsonLine({ ...leaseFields(lease), keys }));
      return true;
    }
    const lines = new LineWriter(stdout);
    writeLease(lines, lease);
    await lines.endLine();
    for (const key of lease.keys) {
      writeKey(lines, key, settings);
      await lines.endLine();
    }
    await lines.flush();
    return true;
  },
);
