import { compare } from "../../../src/client/kv-client.ts";
import { Operation } from "../../../src/client/writes/operation.ts";

/** Sends a command that takes as much of the log as many renewals, and nothing of the store. Resolves with whether it ran. */
export function sendLargeUpkeep(client, bytes: number, options = {}): Promise<boolean> {
  const revoke = new Operation({ type: "revoke", lease: "0000000000000001" }, () => {});
  const never = compare.valueOf("none").is("v".repeat(bytes));
  return client
    .transaction()
    .if(never)
    .then(revoke)
    .run(options)
    .then(Boolean, () => false);
}
