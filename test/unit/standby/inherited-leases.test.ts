import { expect, test } from "bun:test";
import { noDeadlineMs } from "../../../src/kv/lease/lease-rows.ts";
import { toHex } from "../../../src/lib/bytes.ts";
import { InheritedLeases } from "../../../src/standby/inherited-leases.ts";
import { decodeCommand } from "../../../src/wire/command.ts";
import { renewalsMax } from "../../../src/wire/state-limits.ts";
import { leaseId } from "../../support/state/timed-replica.ts";

test("all leases without a deadline get one, also if one command cannot renew them all", async () => {
  const ids = Array.from({ length: 2 * renewalsMax + 1 }, (_, at) => leaseId(at + 2));
  const leases = [
    { id: leaseId(1), deadlineMs: 5_000 },
    ...ids.map((id) => ({ id, deadlineMs: noDeadlineMs })),
  ];
  const renewed = [];
  const host = {
    replica: { machine: { leases: { all: () => leases } } },
    propose: async (command) =>
      renewed.push(...decodeCommand(command).renewals.map((each) => toHex(each.ids))),
  };
  await new InheritedLeases(host).startAll();
  expect(renewed.join("").match(/.{16}/g)).toEqual(ids);
});
