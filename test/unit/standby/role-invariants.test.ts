import { expect, test } from "bun:test";
import { changeRole, withoutAttempt } from "../../../src/standby/host.ts";
import { selfFenceId } from "../../../src/wire/standby/promotion-note.ts";

const [mine, old] = ["00000000000000a1", "00000000000000a2"];
const other = { kind: "kvraft", clusterId: "00000000000000c2", address: "kvraft://b:1" };
const primary = { version: 4, role: "primary", epoch: 3, other, withdrawn: [old] };
const standby = { ...primary, role: "following" };
const promoting = { ...standby, attempt: mine };
const fenced = { ...promoting, role: "fenced" };
const selfFenced = { ...fenced, attempt: selfFenceId(other.clusterId, 1) };

test.each(
  [
    ["the epoch never falls", standby, { epoch: 2 }],
    ["an epoch of its own", promoting, { role: "primary", epoch: 3 }],
    ["a force only promotes", primary, {}, true],
    ["never comes back", primary, { role: "fenced", attempt: old }],
    ["is fenced before it follows", primary, { role: "following" }],
    ["each fence has an id", primary, { role: "fenced" }],
    ["is never fenced", promoting, { role: "fenced" }],
    ["keeps its fence", promoting, { role: "primary", ...withoutAttempt(promoting) }, true],
    ["needs its attempt", standby, { role: "primary" }],
    ["withdrawn in a new epoch", promoting, withoutAttempt(promoting)],
    ["withdrawn in a new epoch", fenced, { attempt: "00000000000000a3" }],
    ["withdrawn in a new epoch", fenced, { role: "primary" }],
    ["needs a seed", selfFenced, { role: "following", ...withoutAttempt(selfFenced) }],
  ].map(([rule, role, fields, isForced = false]) => [rule, role, fields, isForced]),
)("a change of the role that breaks a rule is not proposed: %s", async (rule, role, fields, isForced) => {
  const host = {
    replica: { machine: { role } },
    propose: () => Promise.reject(new Error("it was proposed")),
  };
  await expect(changeRole(host, () => fields, isForced)).rejects.toThrow(rule);
});
