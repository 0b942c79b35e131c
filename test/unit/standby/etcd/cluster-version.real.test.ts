import { expect, test } from "bun:test";
import { BunClock } from "../../../../src/env/bun-clock.ts";
import { code } from "../../../../src/etcd-format/errors.ts";
import { decode } from "../../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../../src/etcd-format/wire/encode.ts";
import { clusterMinorOf } from "../../../../src/standby/etcd/cluster-version.ts";
import { usersStateOf } from "../../../../src/standby/etcd/etcd-users.ts";
import { MemberLink } from "../../../../src/standby/etcd/member-link.ts";
import { remoteMethods } from "../../../../src/standby/etcd/remote-methods.ts";

/** A link to a member with this status, in a cluster for which `target` is the valid target of a downgrade. */
function linkTo(etcd) {
  const calls = [];
  const answer = (method, bytes) => {
    if (method !== "Downgrade") return [method === "Status" ? etcd.status : { users: etcd.users }];
    const { action, version } = decode("DowngradeRequest", bytes);
    expect(action).toBe(0);
    return version === etcd.target ? [{}, ...(etcd.refusal ?? [])] : [{}, code.invalidArgument];
  };
  const call = (path, _, bytes, { message, ended }) => {
    const method = path.split("/").at(-1);
    const [response, status = code.ok, text = ""] = answer(method, bytes);
    calls.push(method);
    queueMicrotask(() => {
      message(encode(remoteMethods[method].output, response));
      ended({ kind: "status", code: status, text });
    });
  };
  const dialer = { connect: () => ({ call }) };
  return { link: new MemberLink({ host: "etcd", port: 2379 }, { clock: new BunClock(), dialer }), calls };
}

const downgradeInfo = { enabled: true, targetVersion: "3.5.0" };
const downgrading = [code.failedPrecondition, "etcdserver: cluster has a downgrade job in progress"];

test.each([
  ["a member of 3.4", { version: "3.4.23" }, undefined, undefined, 4],
  ["a member of 3.5 among members of 3.4", { version: "3.5.37" }, "3.3.0", undefined, 4],
  ["a cluster of 3.5", { version: "3.5.37" }, "3.4.0", undefined, 5],
  [
    "a member of 3.6 among members of 3.4",
    { version: "3.6.1", storageVersion: "3.5.0" },
    "3.3.0",
    undefined,
    4,
  ],
  [
    "a member of 3.6 among members of 3.5",
    { version: "3.6.1", storageVersion: "3.5.0" },
    "3.4.0",
    undefined,
    5,
  ],
  [
    "a member of 3.7 among members of 3.6",
    { version: "3.7.0", storageVersion: "3.6.0" },
    undefined,
    undefined,
    6,
  ],
  [
    "a downgrade that begins",
    { version: "3.6.1", storageVersion: "3.6.0", downgradeInfo },
    undefined,
    undefined,
    5,
  ],
  ["a member that was downgraded first", { version: "3.5.37" }, "3.4.0", downgrading, 5],
  ["a proxy that lacks the call", { version: "3.5.37" }, "3.4.0", [code.unimplemented], 4],
  ["an unknown version", { version: "other" }, undefined, undefined, 4],
])("the cluster's version is found at %s", async (_, status, target, refusal, minor) => {
  const { link } = linkTo({ status, target, refusal });
  expect([await clusterMinorOf(link), link.clusterMinor]).toEqual([minor, minor]);
});

test("a link sends AuthStatus only while the cluster is known to have it", async () => {
  const etcd = { status: { version: "3.5.37" }, target: "3.4.0" };
  const { link, calls } = linkTo(etcd);
  const refusal = { code: code.unimplemented, message: "AuthStatus needs etcd 3.5 on all members" };
  await expect(link.call("AuthStatus", {})).rejects.toMatchObject(refusal);
  await clusterMinorOf(link);
  await link.call("AuthStatus", {});
  etcd.target = "3.3.0";
  await clusterMinorOf(link);
  await expect(link.call("AuthStatus", {})).rejects.toMatchObject(refusal);
  expect(calls.filter((method) => method === "AuthStatus")).toHaveLength(1);
});

test.each([
  [[], false],
  [["root"], true],
])(
  "a cluster of 3.5 gets AuthStatus only if users keep it from going back to 3.4: %p",
  async (users, isSent) => {
    const { link, calls } = linkTo({ status: { version: "3.5.37" }, target: "3.4.0", users });
    await usersStateOf(link);
    expect(calls.includes("AuthStatus")).toBe(isSent);
  },
);
