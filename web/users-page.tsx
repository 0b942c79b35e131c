import { useMemo, useState } from "preact/hooks";
import { OwnPermissions } from "./access/own-permissions.tsx";
import type { Permission } from "./access/rights.ts";
import { useRights } from "./access/use-rights.ts";
import { read, request, sendJson, setToken } from "./api.ts";
import { bytesIn, keyIn, unescaped } from "./byte-text.ts";
import { ChangeButton, Choice, Field, Select, type Submit } from "./parts/controls.tsx";
import { Card, PageHead, Problem, Table } from "./parts/layout.tsx";
import { useLoad } from "./parts/use-load.ts";

interface User {
  readonly name: string;
  readonly roles: readonly string[];
}

interface Role {
  readonly name: string;
  readonly permissions: readonly Permission[];
}

/** The built-in role, which may do everything. */
const admin = "admin";

const pathOf = (...parts: string[]) => parts.map(encodeURIComponent).join("/");

export function UsersPage({ usersOn, user }: { usersOn: boolean; user: string | undefined }) {
  const { isAdmin } = useRights();
  // Preact skips an element that stays the same. Each status would otherwise draw thousands of rows again.
  const tables = useMemo(() => <UsersAndRoles usersOn={usersOn} />, [usersOn]);
  return (
    <>
      <PageHead title="Users and roles">{user !== undefined && <OwnPassword />}</PageHead>
      {isAdmin ? (
        tables
      ) : (
        <>
          <p class="note plain">
            Only administrators see and change users and roles. That needs the role admin.
          </p>
          <OwnPermissions />
        </>
      )}
    </>
  );
}

function UsersAndRoles({ usersOn }: { usersOn: boolean }) {
  const users = useLoad(() => read<{ users: User[] }>("users"), []);
  const roles = useLoad(() => read<{ roles: Role[] }>("roles"), []);
  const roleNames = roles.data?.roles.map(({ name }) => name).filter((name) => name !== admin) ?? [];
  return (
    <>
      {!usersOn && (
        <p class="note warn">
          Authentication is disabled, so nobody has to log in. Give a user the role admin, and run{" "}
          <code>kvraft auth enable</code>.
        </p>
      )}
      <Card title="Users" actions={<NewUser />}>
        <Problem error={users.error} />
        <Table
          rows={users.data?.users}
          idOf={({ name }) => name}
          empty="There are no users."
          columns={{
            Name: ({ name }) => <b>{name}</b>,
            Roles: ({ name, roles: own }) =>
              own.map((role) => (
                <Grant
                  key={role}
                  text={role}
                  owner={name}
                  revoke={() => request("DELETE", pathOf("users", name, "roles", role))}
                />
              )),
            Actions: (user) => (
              <UserActions
                name={user.name}
                otherRoles={[...roleNames, admin].filter((role) => !user.roles.includes(role))}
              />
            ),
          }}
        />
      </Card>
      <Card title="Roles" actions={<NewRole />}>
        <Problem error={roles.error} />
        <Table
          rows={roles.data?.roles}
          idOf={({ name }) => name}
          empty="There is only the built-in role admin."
          columns={{
            Name: ({ name }) => <b>{name}</b>,
            Permissions: ({ name, permissions }) =>
              name === admin
                ? "everything"
                : permissions.map((permission) => (
                    <Grant
                      key={describe(permission)}
                      text={describe(permission)}
                      owner={name}
                      revoke={() => sendJson("POST", pathOf("roles", name, "revoke"), permission)}
                    />
                  )),
            Actions: ({ name }) => name !== admin && <RoleActions name={name} />,
          }}
        />
      </Card>
    </>
  );
}

function NewUser() {
  return (
    <ChangeButton
      class="primary"
      shortcut="n"
      label="New user"
      title="New user"
      verb="Add"
      submit={async (field) =>
        sendJson("POST", "users", { name: field("name"), password: passwordIn(field) })
      }
    >
      <Field label="Name" name="name" required />
      <PasswordFields />
    </ChangeButton>
  );
}

function OwnPassword() {
  const submit: Submit = async (field) => {
    await sendJson("PUT", "auth/password", { present: field("present"), password: passwordIn(field) });
    setToken(undefined);
  };
  return (
    <ChangeButton
      writes={false}
      label="Change my password"
      title="Change my password"
      verb="Change"
      submit={submit}
    >
      <Field
        label="Present password"
        name="present"
        type="password"
        autocomplete="current-password"
        required
      />
      <PasswordFields />
      <p>All your logins end, and you log in again.</p>
    </ChangeButton>
  );
}

function NewRole() {
  return (
    <ChangeButton
      label="New role"
      title="New role"
      verb="Add"
      submit={(field) => sendJson("POST", "roles", { name: field("name") })}
    >
      <Field label="Name" name="name" required />
    </ChangeButton>
  );
}

function describe(permission: Permission): string {
  const { access } = permission;
  if (bytesIn(permission, "prefix")?.length === 0) return `${access} all keys`;
  const quoted = (field: string) => `"${keyIn(permission, field)}"`;
  for (const field of ["key", "prefix"])
    if (bytesIn(permission, field)) return `${access} ${field} ${quoted(field)}`;
  return `${access} from ${quoted("start")}${keyIn(permission, "end") && ` to ${quoted("end")}`}`;
}

function Grant({ text, owner, revoke }: { text: string; owner: string; revoke: Submit }) {
  return (
    <span class="grant">
      {text}
      <ChangeButton
        class="quiet"
        label="×"
        verb="Revoke"
        title={`Revoke ${text} from ${owner}`}
        submit={revoke}
      >
        <p>This takes effect at once.</p>
      </ChangeButton>
    </span>
  );
}

function PasswordFields() {
  return (
    <>
      <Field label="Password" name="password" type="password" autocomplete="new-password" required />
      <Field label="Password again" name="again" type="password" autocomplete="new-password" required />
    </>
  );
}

function passwordIn(field: (name: string) => string): string {
  if (field("password") !== field("again")) throw new Error("The two passwords differ.");
  return field("password");
}

function Deletion({ kind, name }: { kind: "user" | "role"; name: string }) {
  return (
    <ChangeButton
      class="quiet danger"
      label="Delete"
      title={`Delete ${kind} ${name}`}
      submit={() => request("DELETE", pathOf(`${kind}s`, name))}
    >
      <p>You cannot undo this.</p>
    </ChangeButton>
  );
}

function UserActions({ name, otherRoles }: { name: string; otherRoles: readonly string[] }) {
  return (
    <>
      <ChangeButton
        class="quiet"
        label="Grant"
        title={`Grant a role to ${name}`}
        submit={(field) => request("PUT", pathOf("users", name, "roles", field("role")))}
      >
        <Select label="Role" name="role" options={otherRoles} />
      </ChangeButton>
      <ChangeButton
        class="quiet"
        label="Password"
        verb="Change"
        title={`Password of ${name}`}
        submit={async (field) =>
          sendJson("PUT", pathOf("users", name, "password"), { password: passwordIn(field) })
        }
      >
        <PasswordFields />
      </ChangeButton>
      <Deletion kind="user" name={name} />
    </>
  );
}

function RoleActions({ name }: { name: string }) {
  const [scope, setScope] = useState("Prefix");
  const labels = scope === "Range" ? ["Start", "End"] : [scope];
  const grant: Submit = (field) => {
    const keys = labels.map((label) => [
      `${label.toLowerCase()}Base64`,
      btoa(String.fromCharCode(...unescaped(field(label)))),
    ]);
    return sendJson("POST", pathOf("roles", name, "grant"), {
      access: field("access"),
      ...Object.fromEntries(keys),
    });
  };
  return (
    <>
      <ChangeButton class="quiet" label="Grant" title={`Grant a permission to ${name}`} submit={grant}>
        <Select label="Access" name="access" options={["read", "write", "readwrite"]} />
        <Choice label="Scope" options={["Prefix", "Key", "Range"]} chosen={scope} choose={setScope} />
        {labels.map((label) => (
          <Field
            key={label}
            label={label}
            name={label}
            class="code"
            placeholder={label === "Prefix" ? "empty for all keys" : ""}
          />
        ))}
      </ChangeButton>
      <Deletion kind="role" name={name} />
    </>
  );
}
