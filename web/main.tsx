import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ActivityPage } from "./activity/activity-page.tsx";
import { hasToken, read, sendJson, setToken, unreadable } from "./api.ts";
import { ClusterPage } from "./cluster/cluster-page.tsx";
import { healthOf } from "./cluster/health.ts";
import { refusalOf } from "./cluster/role.tsx";
import { useCluster } from "./cluster/use-cluster.ts";
import { KeysPage } from "./keys/keys-page.tsx";
import { LocksPage } from "./locks-page.tsx";
import { Button, Field, Form, MayWrite, type Submit } from "./parts/controls.tsx";
import { showWhenReady } from "./parts/first-paint.ts";
import { Badge, type Parent, Problem } from "./parts/layout.tsx";
import { linkTo, useRoute, useWindowEvent } from "./parts/route.ts";
import { useLoad } from "./parts/use-load.ts";
import { runShortcut, ShortcutHelp } from "./shortcuts.tsx";
import { applyTheme, switchTheme } from "./theme.ts";
import { UsersPage } from "./users-page.tsx";
import { WatchPage } from "./watch-page.tsx";

interface Access {
  readonly usersOn: boolean;
  readonly user?: string;
  readonly writesAllowed: boolean;
}

const accessEveryMs = 5_000;
const titles = ["Cluster", "Keys", "Watch", "Locks", "Users", "Activity"] as const;

const root = document.getElementById("console")!;

/** The first call takes the answer that came with the page, unless users are on: then only the server knows the user. */
async function loadAccess(): Promise<Access> {
  const { access } = root.dataset;
  delete root.dataset["access"];
  const given: Access | undefined = access && JSON.parse(access);
  return given?.usersOn === false ? given : read<Access>("auth");
}

/** A login or a logout starts the page anew, so that no data of the earlier user stays. */
function Console() {
  const [logins, setLogins] = useState(0);
  useWindowEvent("login", () => setLogins(logins + 1));
  return <Session key={logins} />;
}

function Session() {
  const { data: access, error } = useLoad(loadAccess, [], accessEveryMs);
  if (access && (!access.usersOn || access.user)) return <Pages {...access} />;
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
  useEffect(() => document.querySelector("input")?.focus(), []);
  const logIn: Submit = async (field) => {
    const response = await sendJson("POST", "login", { user: field("user"), password: field("password") });
    setToken((await response.json().catch(unreadable)).token);
  };
  return (
    <div class="card login">
      <h1>Log in</h1>
      <Form verb="Log in" submit={logIn}>
        {!isSecureContext && (
          <p class="note warn">This connection has no TLS. Others on the network can read your password.</p>
        )}
        <Field label="User" name="user" autocomplete="username" required />
        <Field label="Password" name="password" type="password" autocomplete="current-password" required />
      </Form>
    </div>
  );
}

function Pages({ usersOn, user, writesAllowed }: Access) {
  const { page, query } = useRoute();
  const shown = titles.find((title) => title.toLowerCase() === page) ?? "Cluster";
  const cluster = useCluster(shown === "Cluster");
  const health = healthOf(cluster.data?.status, cluster.error);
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
              href={linkTo(title.toLowerCase())}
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
          (hasToken() ? (
            <Button class="quiet account" onClick={() => setToken(undefined)}>
              Log out {user}
            </Button>
          ) : (
            <Badge>{user}</Badge>
          ))}
      </Header>
      <main>
        {refusal && <p class="note plain">{refusal}</p>}
        {!writesAllowed && !refusal && (
          <p class="note plain">
            This console is read-only. To make changes, enable authentication or set http.allowWrites.
          </p>
        )}
        {shown === "Cluster" && <ClusterPage {...cluster} usersOn={usersOn} />}
        {shown === "Keys" && <KeysPage query={query} />}
        {shown === "Watch" && <WatchPage prefix={query.get("prefix") ?? ""} />}
        {shown === "Locks" && <LocksPage status={cluster.data?.status} />}
        {shown === "Users" && <UsersPage usersOn={usersOn} />}
        {shown === "Activity" && (
          <ActivityPage prefix={query.get("prefix") ?? ""} status={cluster.data?.status} />
        )}
      </main>
    </MayWrite.Provider>
  );
}

applyTheme();
addEventListener("keydown", runShortcut);
const content = document.createElement("div");
showWhenReady(root, content);
render(<Console />, content);
