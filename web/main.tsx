import { render } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { leaderOf } from "../src/api/cluster-health.ts";
import { type Permission, Rights } from "./access/rights.ts";
import { allKeys, scopeInAddress } from "./access/scope.ts";
import { UserRights } from "./access/use-rights.ts";
import { ActivityPage } from "./activity/activity-page.tsx";
import {
  beginLogin,
  endLogin,
  followLinks,
  hasToken,
  jsonBody,
  needsLink,
  read,
  request,
  unreadable,
  whyLoginEnded,
} from "./api.ts";
import { ClusterPage } from "./cluster/cluster-page.tsx";
import { healthOf } from "./cluster/health.ts";
import { refusalOf } from "./cluster/role.tsx";
import { useCluster } from "./cluster/use-cluster.ts";
import { guardEdit, keepEdit, keptEdit } from "./keys/kept-edit.ts";
import { KeyEditor } from "./keys/key-editor.tsx";
import { KeysPage } from "./keys/keys-page.tsx";
import { LocksPage } from "./locks-page.tsx";
import { Button, Field, Form, MayWrite, type Submit } from "./parts/controls.tsx";
import { cancelDownloads, Downloads } from "./parts/downloads.tsx";
import { showWhenReady } from "./parts/first-paint.ts";
import { ValueHiding } from "./parts/hidden-values.tsx";
import { LateOutcomes } from "./parts/late-outcomes.tsx";
import { Badge, type Parent, Problem } from "./parts/layout.tsx";
import { ignoreRepeatedInput } from "./parts/repeated-input.ts";
import { linkTo, useRoute, useWindowEvent } from "./parts/route.ts";
import { reloadAll, useLoad } from "./parts/use-load.ts";
import { runShortcut, ShortcutHelp } from "./shortcuts.tsx";
import { applyTheme, switchTheme } from "./theme.ts";
import { UsersPage } from "./users-page.tsx";
import { forgetWatch, linkToWatch, WatchPage } from "./watch-page.tsx";

interface Access {
  readonly usersOn: boolean;
  readonly user?: string;
  readonly writesAllowed: boolean;
  readonly isAdmin?: boolean;
  readonly isSecure?: boolean;
  readonly permissions?: readonly Permission[];
}

const accessEveryMs = 5_000;
const titles = ["Cluster", "Keys", "Watch", "Locks", "Users", "Activity"] as const;

const root = document.getElementById("console")!;

/** The first call takes the answer that came with the page, unless users are on: then only the server knows the user. */
async function loadAccess(): Promise<Access> {
  const { access } = root.dataset;
  delete root.dataset["access"];
  const given: Access | undefined = access && JSON.parse(access);
  if (given?.usersOn === false) return given;
  const hadToken = hasToken();
  const answer = await read<Access>("auth");
  // Only a refusal says why the token is not valid. It also ends the login.
  if (hadToken && hasToken() && needsLogin(answer)) await read("figures").catch(() => {});
  return answer;
}

/** A login or a logout starts the page anew, so that no data of the earlier user stays. */
function Console() {
  const [logins, setLogins] = useState(0);
  useWindowEvent("login", () => setLogins(logins + 1));
  return needsLink && whyLoginEnded() ? <EndedLink /> : <Session key={logins} />;
}

/** Sends no request, because each would be a refused login in the servers' audit log. */
function EndedLink() {
  return (
    <>
      <Header />
      <main>
        <h1>The login has ended</h1>
        <p class="note bad" role="alert">
          {whyLoginEnded()}.
        </p>
        <p>
          If the password has changed, start <code>kvraft console</code> again with the new one.
        </p>
        <KeptEditNote
          remedy={`To continue it, start the command with --port ${location.port}, and open its link.`}
        />
      </main>
    </>
  );
}

function KeptEditNote({ remedy }: { remedy: string }) {
  return keptEdit() ? (
    <p class="note warn" role="status" data-suspends-shortcuts>
      Your login has ended, and this tab keeps your draft. {remedy} A reload of this page discards it.
    </p>
  ) : null;
}

const needsLogin = ({ usersOn, user }: Access): boolean => usersOn && !user;

function Session() {
  const [denials, setDenials] = useState(0);
  useWindowEvent("denial", () => setDenials(denials + 1));
  // The login form does not poll: the browser keeps sending a refused certificate, and each refusal is audited.
  const { data: access, error } = useLoad(loadAccess, [denials], accessEveryMs, needsLogin);
  if (access && !needsLogin(access)) return <Admitted key={access.user} {...access} />;
  return (
    <>
      <Header />
      <main>
        {!access && <h1>Connecting</h1>}
        <Problem error={error} />
        {access && <Login />}
      </main>
    </>
  );
}

const addressWithoutKeys = (): string => location.hash.split("?")[0] || "#";

/** Marks this entry of the tab's history as the user's. An entry of another user, as after Back or a reload, loses its keys. */
function claimAddress(user: string | undefined): void {
  const owner: string | undefined = history.state?.user;
  if (user === undefined || owner === user) return;
  history.replaceState({ user }, "", owner === undefined ? undefined : addressWithoutKeys());
}

let lastUser: string | undefined;

/** Takes away what an earlier user has left in this tab: the draft, the watch, the downloads, and the key in the address. */
function forgetOtherUser(user: string | undefined): void {
  if (user === undefined) return;
  if (lastUser !== undefined && lastUser !== user) keepEdit(undefined);
  if (lastUser !== user) {
    forgetWatch();
    cancelDownloads();
  }
  claimAddress(user);
  lastUser = user;
}

function Admitted(access: Access) {
  const { usersOn, user, isAdmin, permissions } = access;
  // This runs before the pages read the draft and the address.
  useMemo(() => forgetOtherUser(user), []);
  // The browser fires popstate before the hashchange that the pages follow.
  useWindowEvent("popstate", () => claimAddress(user));
  const rights = useMemo(() => new Rights(isAdmin, permissions), [isAdmin, JSON.stringify(permissions)]);
  const shownRights = useRef(rights);
  useEffect(() => {
    if (shownRights.current !== rights) reloadAll();
    shownRights.current = rights;
  }, [rights]);
  return (
    <UserRights.Provider value={rights}>
      <ValueHiding isOnAtFirst={usersOn}>
        <Pages {...access} />
      </ValueHiding>
    </UserRights.Provider>
  );
}

function logOut(): void {
  keepEdit(undefined);
  forgetWatch();
  cancelDownloads();
  history.replaceState(null, "", addressWithoutKeys());
  endLogin();
}

function Header({ children }: Parent) {
  return (
    <header>
      <span class="brand">
        <svg viewBox="0 0 32 32" width="26" height="26" aria-hidden="true">
          <rect width="32" height="32" rx="8" fill="#0b7a75" />
          <path d="M9 9.5h11M12 16h11M9 22.5h11" stroke="#fff" stroke-width="4" stroke-linecap="round" />
        </svg>
        kvraft
      </span>
      {children}
      <Button
        class="icon theme"
        shortcut="t"
        aria-label="Light or dark"
        title="Light or dark"
        onClick={switchTheme}
      />
      <ShortcutHelp />
    </header>
  );
}

function Login() {
  // A user whose edit was interrupted may still be typing its value, which must reach no field and no shortcut.
  useEffect(() => {
    if (!keptEdit()) document.querySelector("input")?.focus();
  }, []);
  const logIn: Submit = async (field) => {
    const response = await request(
      "POST",
      "login",
      jsonBody({ user: field("user"), password: field("password") }),
    );
    beginLogin((await response.json().catch(unreadable)).token);
  };
  return (
    <div class="card login">
      <h1>Log in</h1>
      <Form verb="Log in" submit={logIn}>
        {whyLoginEnded() && (
          <p class="note plain" role="status">
            {whyLoginEnded()}.
          </p>
        )}
        <KeptEditNote remedy="Log in as the same user to continue your edit." />
        {!isSecureContext && (
          <p class="note warn">This connection has no TLS. Others on the network can read your password.</p>
        )}
        <Field label="User" name="user" autocomplete="username" required />
        <Field label="Password" name="password" type="password" autocomplete="current-password" required />
      </Form>
      <p>
        <small>
          With the cluster key or a URL, <code>kvraft console</code> opens this console without a password.
        </small>
      </p>
    </div>
  );
}

function Pages({ usersOn, user, writesAllowed, isSecure = false }: Access) {
  const { page, query } = useRoute();
  const shown = titles.find((title) => title.toLowerCase() === page) ?? "Cluster";
  const cluster = useCluster(shown === "Cluster");
  // The menu is drawn before the page Watch has noted its address.
  const watchLink = shown === "Watch" ? location.hash : linkToWatch();
  const health = healthOf(cluster.data?.status, cluster.error, cluster.oldSince !== undefined);
  const refusal = refusalOf(cluster.data?.status);
  useEffect(() => {
    document.title = `${shown} · ${health.text} · kvraft`;
    return () => {
      document.title = "kvraft";
    };
  }, [shown, health.text]);
  return (
    <MayWrite.Provider value={writesAllowed && refusal === undefined}>
      <Header>
        <nav>
          {titles.map((title, at) => (
            <a
              key={title}
              href={title === "Watch" ? watchLink : linkTo(title.toLowerCase())}
              aria-keyshortcuts={`${at + 1}`}
              aria-current={title === shown ? "page" : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
        <span role="status">
          <Badge tone={health.tone}>{health.text}</Badge>
        </span>
        {user &&
          (hasToken() && !needsLink ? (
            <Button class="quiet account" onClick={logOut}>
              Log out {user}
            </Button>
          ) : (
            <Badge>{user}</Badge>
          ))}
      </Header>
      <main>
        <LateOutcomes />
        {refusal && <p class="note plain">{refusal}</p>}
        {!writesAllowed && !refusal && (
          <p class="note plain">
            This console is read-only. To make changes, enable authentication or set http.allowWrites.
          </p>
        )}
        {shown === "Cluster" && <ClusterPage {...cluster} usersOn={usersOn} />}
        {shown === "Keys" && <KeysPage query={query} />}
        {shown === "Watch" && (
          <WatchPage
            asked={scopeInAddress(query, "prefix") ?? allKeys}
            revision={leaderOf(cluster.data?.status.nodes ?? [])?.revision}
          />
        )}
        {shown === "Locks" && <LocksPage prefix={query.get("prefix") ?? ""} status={cluster.data?.status} />}
        {shown === "Users" && <UsersPage usersOn={usersOn} user={user} isSecure={isSecure} />}
        {shown === "Activity" && (
          <ActivityPage prefix={query.get("prefix") ?? ""} status={cluster.data?.status} />
        )}
        <KeyEditor />
        <Downloads />
      </main>
    </MayWrite.Provider>
  );
}

followLinks();
applyTheme();
guardEdit();
ignoreRepeatedInput();
addEventListener("keydown", runShortcut);
const content = document.createElement("div");
showWhenReady(root, content);
render(<Console />, content);
