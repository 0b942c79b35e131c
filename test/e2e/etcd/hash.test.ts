import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { serve } from "../recovery/members.ts";
import { planMembers } from "./as-etcd.ts";

afterAll(cleanUp);

test("HashKV gives the number that 0.8.0 gives, so members of both releases agree", async () => {
  const [member] = planMembers(["a"]);
  await using _ = await serve([member]);
  const call = async (path, body) =>
    (await fetch(`${member.url}/v3/${path}`, { method: "POST", body: JSON.stringify(body) })).json();
  await call("lease/grant", { ID: 7, TTL: 600 });
  for (let at = 0; at < 60; at++)
    await call("kv/put", {
      key: btoa(`k${at % 50}`),
      value: btoa("v".repeat(31 * at)),
      lease: at % 9 ? 0 : 7,
    });
  expect((await call("maintenance/hashkv", {})).hash).toBe(4154544430);
});
