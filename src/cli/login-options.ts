import { passwordBytesMax } from "../api/calls/users.ts";
import type { LoginOptions, Secret } from "../client/client-options.ts";
import { passwordIn, usablePassword } from "../client/connection-rules.ts";
import { isOpenDescriptor } from "../env/disk/read-given-file.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { nameBytesMax } from "../wire/users/user-change.ts";
import type { Context, Settings } from "./context.ts";

/**
 * Returns the user name (--user or KVRAFT_USER) and the password to log in with, or `{}` if no user is given. The password
 * comes from KVRAFT_PASSWORD, the file named by KVRAFT_PASSWORD_FILE, or the terminal. Errors never quote the password.
 */
export async function loginOptions(context: Context, settings: Settings): Promise<LoginOptions> {
  const user = givenUser(context, settings);
  if (user === undefined) return {};
  return { user: nameArgument("user", user), password: await passwordOf(context, user) };
}

export function givenUser({ environment }: Context, settings: Settings): string | undefined {
  return settings.user ?? (environment.KVRAFT_USER || undefined);
}

async function passwordOf(context: Context, user: string): Promise<Secret> {
  const { KVRAFT_PASSWORD: password, KVRAFT_PASSWORD_FILE: path } = context.environment;
  const fail = (why: string) => new KvraftError("USAGE", `Cannot log in as ${JSON.stringify(user)}: ${why}`);
  if (password && path)
    throw fail("KVRAFT_PASSWORD and KVRAFT_PASSWORD_FILE are both set; unset one of them");
  if (password) return usablePassword(password, "in KVRAFT_PASSWORD");
  if (path) {
    const read = async () => {
      const content = await context.readFile(path, passwordBytesMax + "\r\n".length);
      if (content === undefined)
        throw fail(`the file ${JSON.stringify(path)} of KVRAFT_PASSWORD_FILE does not exist`);
      return passwordIn(content, `in ${JSON.stringify(path)}`);
    };
    // A pipe can be read only once.
    if (isOpenDescriptor(path)) return read();
    // Read the password file now, so that an error ends the command at once. After a refused login, it is read again.
    const unused = [await read()];
    return () => unused.pop() ?? read();
  }
  if (!context.stdin.isTerminal)
    throw fail(
      "there is no password, and stdin is not a terminal; set KVRAFT_PASSWORD or KVRAFT_PASSWORD_FILE",
    );
  return usablePassword(await context.askSecret(`Password of ${user}: `), "that was typed");
}

/**
 * Validates a user or role name. Error messages do not show the name, because it could contain a password: other tools
 * accept NAME:PASSWORD here.
 */
export function nameArgument(what: "user" | "role", name = ""): string {
  const fail = (why: string) => new KvraftError("USAGE", `Cannot use the name of the ${what}: ${why}`);
  const bytes = toUtf8(name).length;
  if (bytes === 0 || bytes > nameBytesMax) throw fail(`found ${bytes} bytes, wanted 1 to ${nameBytesMax}`);
  if (what === "user" && name.includes(":"))
    throw fail(
      "it has a colon; give only the name, because other processes can see a password in the arguments",
    );
  return name;
}
