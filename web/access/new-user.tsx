import { useState } from "preact/hooks";
import { Choice, DialogButton, Field, Form, type Submit } from "../parts/controls.tsx";
import { CopyButton } from "../parts/copy-button.tsx";
import { useIsMounted } from "../parts/use-action.ts";
import { answerOf } from "../write.ts";
import { PasswordFields, passwordIn, sendPassword, unusedName } from "./account-fields.tsx";

const logins = ["Password", "URL for an application"] as const;

export function NewUser() {
  const content = (close: () => void) => <NewUserForm close={close} />;
  return <DialogButton class="primary" shortcut="n" label="New user" title="New user" content={content} />;
}

function NewUserForm({ close }: { close: () => void }) {
  const [login, choose] = useState<(typeof logins)[number]>("Password");
  const [url, setUrl] = useState<string>();
  const isMounted = useIsMounted();
  const submit: Submit = async (field, caller) => {
    const secret = login === "Password" ? { password: passwordIn(field) } : { url: true };
    const name = await unusedName("user", field("name"));
    const response = await sendPassword(caller, "POST", "users", { ...secret, name });
    if (login !== "Password") setUrl((await answerOf<{ url: string }>(response)).url);
    else if (isMounted()) close();
  };
  if (url !== undefined)
    return (
      <Form key="url" verb="Close" submit={async () => close()}>
        <div class="head">
          <h3>The URL for KVRAFT_URL</h3>
          <CopyButton text={url} />
        </div>
        <pre>{url}</pre>
        <p class="note warn">
          The URL has the user's password, and is shown only once. The user may use no keys until you grant a
          role.
        </p>
      </Form>
    );
  return (
    <Form key="user" verb="Add" cancel={close} submit={submit}>
      <Field label="Name" name="name" required />
      <Choice label="Login" options={logins} chosen={login} choose={choose} />
      {login === "Password" ? <PasswordFields /> : <p>kvraft draws a password, and shows a URL with it.</p>}
    </Form>
  );
}
