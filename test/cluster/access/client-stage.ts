import { clientEndsOf, KVClient, type KVClientOptions } from "../../../src/client/kv-client.ts";
import { onStage, type Stage } from "../coordination/stage.ts";

export const alice = { user: "alice", password: "secret of alice" };
export const root = { user: "root", password: "secret of root" };

export interface ClientStage extends Stage {
  /** A client of the administrator. `client` has no login. */
  readonly admin: KVClient;
  as(options?: KVClientOptions): KVClient;
}

/** Returns a test in virtual time with users on. The user "alice" may use the keys that begin with "shop/". */
export function withUsers(run: (stage: ClientStage) => Promise<void>, servers = 1): () => Promise<void> {
  return onStage(async (stage) => {
    const { world, client } = stage;
    const as = (options: KVClientOptions = {}) =>
      new KVClient(clientEndsOf(world.addresses, world), { env: world, ...options });
    for (const { user, password } of [root, alice]) await client.users.add(user, password);
    await Promise.all([
      client.users.grant("root", "admin"),
      client.roles.add("shop"),
      client.roles.grant("shop", "readwrite", { prefix: "shop/" }),
      client.users.grant("alice", "shop"),
    ]);
    await client.auth.enable();
    await run({ ...stage, as, admin: as(root) });
  }, servers);
}
