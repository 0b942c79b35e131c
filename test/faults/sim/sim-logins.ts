import type { Address } from "../../../src/address/address.ts";
import { newClientEnd } from "../../../src/client/client-ends.ts";
import type { LoginOptions } from "../../../src/client/client-options.ts";
import { ConnectionLogin } from "../../../src/client/users/connection-login.ts";
import { Credentials } from "../../../src/client/users/credentials.ts";
import type { ClientEnd, ClientEndEnv } from "../../../src/rpc/client-end.ts";

/** The administrator of a world with users. */
export const root = { user: "root", password: "secret of root" };
/** The user of the ordinary clients. It may read and write all keys, and administer nothing. */
export const worker = { user: "worker", password: "secret of worker" };

/** Returns connections for requests that a test encodes by itself. They log in as those of the library do. */
export function endsWithLogin(
  env: ClientEndEnv,
  addresses: readonly Address[],
  login: LoginOptions,
): ClientEnd[] {
  const credentials = Credentials.of(login, env.clock);
  return addresses.map((address) => {
    const end = newClientEnd(address, env);
    end.gate = credentials && new ConnectionLogin(end, credentials, env.clock);
    return end;
  });
}
