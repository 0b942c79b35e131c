/** What the forms for users and roles share. */
import { jsonBody, read } from "../api.ts";
import { Field } from "../parts/controls.tsx";
import { type Caller, writeOnce } from "../write.ts";

export const sendPassword = (caller: Caller, method: string, path: string, body: object) =>
  writeOnce(caller, method, path, jsonBody(body));

/** The server's refusal of a name that is taken would be doubtful, as each conflict of a write without a key is. */
export async function unusedName(kind: "user" | "role", name: string): Promise<string> {
  const lists = await read<Record<string, { name: string }[]>>(`${kind}s`);
  if (lists[`${kind}s`]!.some((each) => each.name === name))
    throw new Error(`The ${kind} "${name}" exists already. Choose another name.`);
  return name;
}

export function PasswordFields() {
  return (
    <>
      <Field label="Password" name="password" type="password" autocomplete="new-password" required />
      <Field label="Password again" name="again" type="password" autocomplete="new-password" required />
    </>
  );
}

export function passwordIn(field: (name: string) => string): string {
  if (field("password") !== field("again")) throw new Error("The two passwords differ.");
  return field("password");
}
