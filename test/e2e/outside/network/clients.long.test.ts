// Goal: after each fault of two minutes, every watch, lock request and campaign continues or fails with an error, also
// if its client sends no pings. etcd is the control.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { allRows } from "./faults.ts";
import { tryToClients } from "./to-clients.ts";

afterAll(cleanUp);

const idleRows = allRows.filter(({ fault }) => fault === "outage").map((row) => ({ ...row, isIdle: true }));

/** The known difference: etcd closes such a connection after its answer, and the kernel then soon stops repeating that answer. */
const silentOnEtcd = /^(outage|dropped flows), (in|both),.* without keep-alive$/;

for (const system of ["kvraft", "etcd"] as const)
  test(`no client of ${system} stays silent`, async () => {
    const silent = await tryToClients(system, [...allRows, ...idleRows], 120_000);
    expect(silent.filter((name) => system === "kvraft" || !silentOnEtcd.test(name))).toEqual([]);
  }, 1_200_000);
