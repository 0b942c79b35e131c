import { KvraftError } from "../../lib/error.ts";
import type { Context } from "../context.ts";

/** Prepares stdout for `what`, which has a password. Throws a KvraftError (USAGE) if all users could read it there. */
export function keepOutputPrivate({ stdout }: Context, what: string): void {
  if (stdout.makePrivate?.() === false)
    throw new KvraftError(
      "USAGE",
      `Cannot print ${what}: it has a password, all users can read the output file, and this command cannot change the ` +
        'mode of that file; run "chmod 600" on the file, and repeat the command',
    );
}
