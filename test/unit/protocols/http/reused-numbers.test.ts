// Goal: a session's number that is used again for another kind of request changes nothing, and is no internal error.
import { expect, test } from "bun:test";
import { HttpWorld } from "./http-world.ts";

test("each kind of request after each other one, with the same number", async () => {
  const world = await HttpWorld.start(1);
  const version = await world.ask("GET /version");
  const transaction = (...then) => ["POST /v1/txn?", { body: JSON.stringify({ then }) }];
  const kinds = {
    put: ["PUT /v1/kv/a?", { body: "1" }],
    failedPut: ["PUT /v1/kv/a?", { body: "1", headers: { "If-None-Match": "*" } }],
    delete: ["DELETE /v1/kv/a?"],
    deleteMissing: ["DELETE /v1/kv/missing?"],
    deletePrefix: ["DELETE /v1/kv?prefix=a&"],
    emptyTransaction: transaction(),
    get: transaction({ type: "get", key: "a" }),
    largeGet: transaction({ type: "get", key: "text" }),
    increment: transaction({ type: "increment", key: "n" }),
    failedIncrement: transaction({ type: "put", key: "b", value: "" }, { type: "increment", key: "text" }),
    grant: ["POST /v1/leases?ttl=1h&"],
    revokeMissing: ["DELETE /v1/leases/00000000000000ff?"],
    addRole: ["POST /v1/roles?", { body: '{"name":"r"}' }],
    deleteMissingUser: ["DELETE /v1/users/u?"],
  };
  await world.ask("PUT /v1/kv/text", { body: "x".repeat(2000) });
  const refusals = [];
  for (const [firstName, first] of Object.entries(kinds)) {
    const session = `${firstName.padEnd(20, "_")}, 1, ${version.header("Kvraft-Time")}`;
    const send = ([line, { headers = {}, ...asked } = {}]) =>
      world.ask(`${line}cluster=${version.header("Kvraft-Cluster")}`, {
        ...asked,
        headers: { "Kvraft-Session": session, ...headers },
      });
    await world.ask("PUT /v1/kv/a", { body: "0" });
    await send(first);
    const before = (await world.ask("GET /v1/kv")).body;
    for (const [name, second] of Object.entries(kinds)) {
      const { status, json } = await send(second);
      if (status >= 500) expect(json.error.code, `${name} after ${firstName}`).toBe("ErrResultGone");
      if (status === 422)
        refusals.push(`${name} after ${firstName}: ${json.error.code} ${json.error.outcome}`);
    }
    expect((await world.ask("GET /v1/kv")).body, firstName).toBe(before);
  }
  for (const pair of ["delete after failedPut", "put after delete", "increment after put"])
    expect(refusals).toContain(`${pair}: ErrKeyReused refused`);
});
