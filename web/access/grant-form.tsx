import { useState } from "preact/hooks";
import { unescaped } from "../byte-text.ts";
import { Choice, Field, Form, type Submit } from "../parts/controls.tsx";
import { Answer } from "../parts/layout.tsx";
import { useIsMounted } from "../parts/use-action.ts";
import type { Caller } from "../write.ts";
import { grantWarningsOf, isOfAllKeys } from "./grant-warnings.ts";
import type { Permission } from "./rights.ts";

interface Entered {
  readonly access: string;
  readonly kind: "Prefix" | "Key" | "Range";
  /** The prefix, the key or the start. It stays when the kind changes. */
  readonly first: string;
  readonly end: string;
}

const firstLabelOf = ({ kind }: Entered): string => (kind === "Range" ? "Start" : kind);

function permissionOf(entered: Entered): Permission {
  const { access, kind, first, end } = entered;
  const base64Of = (key: string): string => btoa(String.fromCharCode(...unescaped(key)));
  return {
    access,
    [`${firstLabelOf(entered).toLowerCase()}Base64`]: base64Of(first),
    ...(kind === "Range" && end !== "" && { endBase64: base64Of(end) }),
  };
}

/** The API refuses an empty prefix or start, and has explicit forms for what they mean. */
function requestOf(entered: Entered): object {
  const permission = permissionOf(entered);
  if (entered.kind === "Key" || entered.first !== "") return permission;
  const { access } = entered;
  return "endBase64" in permission ? { access, endBase64: permission.endBase64 } : { access, all: true };
}

interface GrantProps {
  /** The permissions that the role has. */
  readonly present: readonly Permission[];
  readonly grant: (caller: Caller, request: object) => Promise<unknown>;
  readonly close: () => void;
}

/** Asks again before a grant of all keys or of an open range, and before one that probably does less than the administrator means. */
export function GrantForm({ present, grant, close }: GrantProps) {
  const [entered, setEntered] = useState<Entered>({ access: "read", kind: "Prefix", first: "", end: "" });
  const [warned, setWarned] = useState<Entered>();
  const isMounted = useIsMounted();
  const change = (part: Partial<Entered>): void => setEntered((earlier) => ({ ...earlier, ...part }));
  const permission = permissionOf(entered);
  const warnings = grantWarningsOf(permission, present);
  const isWarned = warned === entered;
  const submit: Submit = async (_, caller) => {
    if (warnings.length > 0 && !isWarned) return setWarned(entered);
    await grant(caller, requestOf(entered));
    if (isMounted()) close();
  };
  const confirmation = isOfAllKeys(permission) ? "Grant all keys" : "Grant anyway";
  const { access, kind, first, end } = entered;
  return (
    <Form verb={isWarned ? confirmation : "Grant"} cancel={close} submit={submit}>
      <label>
        Access
        <select
          name="access"
          value={access}
          onChange={(event) => change({ access: event.currentTarget.value })}
        >
          {["read", "write", "readwrite"].map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
      </label>
      <Choice
        label="Scope"
        options={["Prefix", "Key", "Range"]}
        chosen={kind}
        choose={(kind) => change({ kind })}
      />
      <Field
        label={firstLabelOf(entered)}
        name={firstLabelOf(entered)}
        class="code"
        value={first}
        required={kind === "Key"}
        placeholder={kind === "Prefix" ? "empty for all keys" : ""}
        onInput={(event) => change({ first: event.currentTarget.value })}
      />
      {kind === "Range" && (
        <Field
          label="End"
          name="End"
          class="code"
          value={end}
          placeholder="excluded; empty for no end"
          onInput={(event) => change({ end: event.currentTarget.value })}
        />
      )}
      {isWarned && warnings.map((warning) => <Answer key={warning} tone="warn" text={warning} />)}
    </Form>
  );
}
