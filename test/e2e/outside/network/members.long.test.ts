// Goal: under each fault between members, writes resume, the probes tell the truth, no leader gives way without need, and
// no write is lost. etcd is the control while all members run. MATCH=text chooses rows by their titles.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { tryBetweenMembers } from "./between-members.ts";
import { allRows, titleOf } from "./faults.ts";
import { lanes } from "./members.ts";

afterAll(cleanUp);

/** The rows in which etcd 3.7 may break an invariant, and why. kvraft has no such row. */
const heartbeatsPass = "Its leader stays while its heartbeats pass, although its entries do not.";
const differences = {
  "hole, out, at the leader": heartbeatsPass,
  "hole, both, at the leader": heartbeatsPass,
};

/** In some runs of this row, a member of etcd passes its probe right after a read has failed there. */
const racyOnEtcd = { "throttle, out, at the leader": "a ready member serves reads" };

const inLane = lanes(6);

const rows = [...allRows, ...allRows.map((row) => ({ ...row, isOneDown: true }))];

for (const row of rows.filter((each) => titleOf(each).includes(process.env["MATCH"] ?? ""))) {
  const title = titleOf(row);
  for (const system of row.isOneDown ? ["kvraft"] : ["kvraft", "etcd"])
    test.concurrent(`${system}: ${title}`, async () => {
      const broken = await inLane(() => tryBetweenMembers(system, row));
      if (system === "kvraft") expect(broken).toEqual([]);
      else if (!(title in differences))
        expect(broken.filter((each) => each !== racyOnEtcd[title])).toEqual([]);
      else console.log(`etcd, ${title}: ${broken.join(", ") || "passes"}. ${differences[title]}`);
    }, 1_800_000);
}
