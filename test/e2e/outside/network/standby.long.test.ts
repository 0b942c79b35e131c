// Goal: under each fault between a standby and its primary, the standby follows or reports that it does not, and catches up
// afterwards. etcd has no standby, so there is no control. MATCH=text chooses rows by their titles.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { allRows, titleOf } from "./faults.ts";
import { lanes } from "./members.ts";
import { tryToStandby } from "./to-standby.ts";

afterAll(cleanUp);

const inLane = lanes(4);

for (const row of allRows.filter((each) => titleOf(each).includes(process.env["MATCH"] ?? "")))
  test.concurrent(titleOf(row), async () => {
    expect(await inLane(() => tryToStandby(row))).toEqual([]);
  }, 1_800_000);
