import { useMemo, useRef, useState } from "preact/hooks";
import { PasswordFields, passwordIn, sendPassword, unusedName } from "./access/account-fields.tsx";
import { GrantForm } from "./access/grant-form.tsx";
import { describePermission } from "./access/grant-warnings.ts";
import { NewUser } from "./access/new-user.tsx";
import { OwnPermissions } from "./access/own-permissions.tsx";
import type { Permission } from "./access/rights.ts";
import { useRights } from "./access/use-rights.ts";
import { endLogin, jsonBody, needsLink, request, unreadable } from "./api.ts";
import { withVisibleEnds } from "./byte-text.ts";
import { ChangeButton, DialogButton, Field, Select, type Submit } from "./parts/controls.tsx";
import { Answer, Card, PageHead, type Parent, Problem, Table } from "./parts/layout.tsx";
import { type Loaded, useLoad } from "./parts/use-load.ts";
import { count, firstOf } from "./quantities.ts";
import { type Caller, write } from "./write.ts";

interface User {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
  readonly isRotating?: boolean;
}

interface Role {
  readonly name: string;
  readonly permissions: readonly Permission[];
}

/** The built-in role, which may do everything. */
const admin = "admin";

/** A secure cluster keeps this user for the holder of its key, and refuses each change of it. */
const keyHolder = "cluster-key";

const everyMs = 2_000;
const namedUsersMax = 10;

const post = (caller: Caller, path: string, body: object) => write(caller, "POST", path, jsonBody(body));

/** A browser resolves `.` and `..` in a path, even if they are escaped, and would send the request for another user or role. */
function pathOf(...parts: string[]): string {
  const dots = parts.find((part) => part === "." || part === "..");
  if (dots !== undefined)
    throw new Error(
      `A browser cannot send the name "${dots}", so nothing was changed. Use kvraft user or kvraft role.`,
    );
  return parts.map(encodeURIComponent).join("/");
}

interface PageProps {
  readonly usersOn: boolean;
  /** The user who is logged in. */
  readonly user: string | undefined;
  readonly isSecure: boolean;
}

export function UsersPage(props: PageProps) {
  const { usersOn, user, isSecure } = props;
  const { isAdmin } = useRights();
  // Preact skips an element that stays the same. Each status would otherwise draw thousands of rows again.
  const tables = useMemo(() => <UsersAndRoles {...props} />, [usersOn, user, isSecure]);
  return (
    <>
      <PageHead title="Users and roles">
        {user !== undefined &&
          (needsLink ? (
            <small>To change your own password, use kvraft user password.</small>
          ) : (
            <OwnPassword />
          ))}
      </PageHead>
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

/** Follows a list. While the answer stays the same, so does the object, and Preact draws nothing. */
function useList<Answer>(path: string): Loaded<Answer> {
  const last = useRef<{ text: string; answer: Answer }>(undefined);
  const load = async (): Promise<Answer> => {
    const response = await request("GET", path);
    const text = await response.clone().text().catch(unreadable);
    if (last.current?.text !== text) last.current = { text, answer: await response.json().catch(unreadable) };
    return last.current.answer;
  };
  return useLoad(load, [], everyMs);
}

function UsersAndRoles({ usersOn, user: self, isSecure }: PageProps) {
  const users = useList<{ users: User[] }>("users");
  const roles = useList<{ roles: Role[] }>("roles");
  const roleNames = roles.data?.roles.map(({ name }) => name).filter((name) => name !== admin) ?? [];
  const isFixed = (name: string): boolean => isSecure && name === keyHolder;
  const holdersOf = (role: string) => <Holders role={role} users={users.data?.users} />;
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
            Name: ({ name, hasPassword, isRotating }) => (
              <>
                <b>{withVisibleEnds(name)}</b>
                {isRotating && <small>two passwords</small>}
                {!hasPassword && <small>no password</small>}
              </>
            ),
            Roles: ({ name, roles: own }) =>
              isFixed(name)
                ? own.join(", ")
                : own.map((role) => (
                    <Grant
                      key={role}
                      text={role}
                      owner={name}
                      revoke={(_, caller) => write(caller, "DELETE", pathOf("users", name, "roles", role))}
                    >
                      {name === self && role === admin && (
                        <Answer
                          tone="warn"
                          text="You lose the role admin, and with it this page. Only another administrator can give it back."
                        />
                      )}
                    </Grant>
                  )),
            Actions: (user) =>
              isFixed(user.name) ? (
                <small>The holder of the cluster key cannot be changed.</small>
              ) : (
                <UserActions
                  name={user.name}
                  isSelf={user.name === self}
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
            Name: ({ name }) => <b>{withVisibleEnds(name)}</b>,
            Permissions: ({ name, permissions }) =>
              name === admin
                ? "everything"
                : permissions.map((permission) => (
                    <Grant
                      key={describePermission(permission)}
                      text={describePermission(permission)}
                      owner={name}
                      revoke={(_, caller) => post(caller, pathOf("roles", name, "revoke"), permission)}
                    >
                      {holdersOf(name)}
                    </Grant>
                  )),
            Actions: (role) =>
              role.name !== admin && <RoleActions {...role}>{holdersOf(role.name)}</RoleActions>,
          }}
        />
      </Card>
    </>
  );
}

function OwnPassword() {
  const submit: Submit = async (field, caller) => {
    await sendPassword(caller, "PUT", "auth/password", {
      present: field("present"),
      password: passwordIn(field),
    });
    endLogin("You have changed your password; log in with the new one");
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
      submit={async (field, caller) =>
        post(caller, "roles", { name: await unusedName("role", field("name")) })
      }
    >
      <Field label="Name" name="name" required />
    </ChangeButton>
  );
}

function Holders({ role, users }: { role: string; users: readonly User[] | undefined }) {
  if (users === undefined) return <p>This affects all users of the role.</p>;
  const names = users.filter(({ roles }) => roles.includes(role)).map(({ name }) => name);
  if (names.length === 0) return <p>No user has this role.</p>;
  return (
    <p class="note warn">
      This affects {count(names.length)} {names.length === 1 ? "user" : "users"}:{" "}
      {firstOf(names.slice(0, namedUsersMax), names.length)}.
    </p>
  );
}

function Grant({ text, owner, revoke, children }: Parent & { text: string; owner: string; revoke: Submit }) {
  return (
    <span class="grant">
      {withVisibleEnds(text)}
      <ChangeButton
        class="quiet"
        label="×"
        verb="Revoke"
        title={`Revoke ${text} from ${owner}`}
        submit={revoke}
      >
        <p>This takes effect at once.</p>
        {children}
      </ChangeButton>
    </span>
  );
}

function Deletion({ kind, name, children }: Parent & { kind: "user" | "role"; name: string }) {
  return (
    <ChangeButton
      class="quiet danger"
      label="Delete"
      title={`Delete ${kind} ${name}`}
      submit={(_, caller) => write(caller, "DELETE", pathOf(`${kind}s`, name))}
    >
      <p>You cannot undo this.</p>
      {children}
    </ChangeButton>
  );
}

function RoleChoice({ user, roles }: { user: string; roles: readonly string[] }) {
  const [chosen, choose] = useState("");
  return (
    <>
      <Select label="Role" name="role" options={roles} choose={choose} />
      {chosen === admin && (
        <Answer
          tone="warn"
          text={`${user} can then read and change all keys, download backups, and change the members and all users, including you.`}
        />
      )}
    </>
  );
}

function UserActions({
  name,
  isSelf,
  otherRoles,
}: {
  name: string;
  isSelf: boolean;
  otherRoles: readonly string[];
}) {
  return (
    <>
      <ChangeButton
        class="quiet"
        label="Grant"
        title={`Grant a role to ${name}`}
        submit={(field, caller) => write(caller, "PUT", pathOf("users", name, "roles", field("role")))}
      >
        <RoleChoice user={name} roles={otherRoles} />
      </ChangeButton>
      {!(isSelf && needsLink) && (
        <ChangeButton
          class="quiet"
          label="Password"
          verb="Change"
          title={`Password of ${name}`}
          submit={async (field, caller) =>
            sendPassword(caller, "PUT", pathOf("users", name, "password"), { password: passwordIn(field) })
          }
        >
          <PasswordFields />
          {isSelf ? (
            <Answer
              tone="warn"
              text="This is your own user. Your login ends, and you need the new password."
            />
          ) : (
            <p>All logins of {name} end, and its clients need the new password.</p>
          )}
        </ChangeButton>
      )}
      <Deletion kind="user" name={name}>
        {isSelf ? (
          <Answer tone="warn" text="This is your own user. Your login ends, and you cannot log in again." />
        ) : (
          <p>All logins of {name} end, and its clients lose their access.</p>
        )}
      </Deletion>
    </>
  );
}

function RoleActions({ name, permissions, children }: Parent & Role) {
  const grant = (caller: Caller, request: object) => post(caller, pathOf("roles", name, "grant"), request);
  return (
    <>
      <DialogButton
        class="quiet"
        label="Grant"
        title={`Grant a permission to ${name}`}
        content={(close) => <GrantForm present={permissions} grant={grant} close={close} />}
      />
      <Deletion kind="role" name={name}>
        {children}
      </Deletion>
    </>
  );
}
