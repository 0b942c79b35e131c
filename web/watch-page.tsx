import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { idOf, isPrefix, phraseOf, type Scope } from "./access/scope.ts";
import { ScopeLinks } from "./access/scope-links.tsx";
import { useRights } from "./access/use-rights.ts";
import { keyIn, previewOf } from "./byte-text.ts";
import { type KeyEvent, type Position, watchScope } from "./event-stream.ts";
import { getKey } from "./keys/key-calls.ts";
import { RevisionView } from "./keys/key-history.tsx";
import { Button, Dialog, PrefixSearch } from "./parts/controls.tsx";
import { useWaitingForData } from "./parts/first-paint.ts";
import { HideValuesSwitch, ListedValue } from "./parts/hidden-values.tsx";
import { Badge, Card, KeyLink, PageHead, Problem, Table } from "./parts/layout.tsx";
import { linkTo } from "./parts/route.ts";
import { useLoad } from "./parts/use-load.ts";
import { count } from "./quantities.ts";
import { useSuspension } from "./use-suspension.ts";

/** The page keeps this many changes, and draws them this often. So a busy cluster does not freeze the browser. */
const rowsMax = 200;
const drawEveryMs = 150;

const tones = { put: "good", delete: "bad", expired: "warn" } as const;

function rowOf(event: KeyEvent, number: number) {
  const { type, revision } = event;
  return {
    number,
    type,
    revision,
    key: keyIn(event),
    value: previewOf(event),
    time: new Date().toTimeString().slice(0, 8),
  };
}

/** What a watch has received, the newest first, and where it continues. */
interface Progress {
  readonly scopeId: string;
  readonly position: Position;
  rows: ReturnType<typeof rowOf>[];
  isPaused: boolean;
}

/** These outlast the page and the login, so that the watch continues when the user comes back. */
let last: Progress | undefined;
let lastAddress: string | undefined;

export const linkToWatch = (): string => lastAddress ?? linkTo("watch");

export function forgetWatch(): void {
  last = undefined;
  lastAddress = undefined;
}

/** The page watches one scope at a time, because each watch takes one of the browser's six connections. */
export function WatchPage({ asked, revision }: { asked: Scope; revision: number | undefined }) {
  lastAddress = linkTo("watch", { ...asked });
  const [starts, setStarts] = useState(0);
  const startAgain = (): void => {
    last = undefined;
    setStarts(starts + 1);
  };
  const rights = useRights();
  const [first] = rights.readableWithin(asked.prefix);
  // A new grant must not move a running watch to other keys.
  const begun = useMemo(() => first, [idOf(asked), first === undefined]);
  const scope = [asked, begun].find((each) => each && rights.mayRead(each)) ?? first;
  const offered = rights.readableWithin("").filter((each) => !isPrefix(each) || each.prefix !== "");
  return (
    <>
      <PageHead title="Watch">
        <HideValuesSwitch />
        <PrefixSearch
          prefix={asked.prefix}
          change={(text) => location.replace(linkTo("watch", { prefix: text }))}
        />
        {scope && <Button onClick={startAgain}>Start again</Button>}
      </PageHead>
      <ScopeLinks label="You may watch" page="watch" scopes={offered} current={scope} />
      {scope && scope !== asked && asked.prefix !== "" && (
        <p class="note plain">
          You may not read all of these keys, so this page watches only {phraseOf(scope)}.
        </p>
      )}
      {scope ? (
        <Changes key={`${starts} ${idOf(scope)}`} scope={scope} revision={revision} />
      ) : (
        <p class="note plain">
          A watch needs the permission to read its keys, and your roles allow no{" "}
          {asked.prefix ? "key with this prefix" : "keys"}.
        </p>
      )}
    </>
  );
}

function Changes({ scope, revision }: { scope: Scope; revision: number | undefined }) {
  const [progress] = useState(() => {
    if (last?.scopeId !== idOf(scope))
      last = { scopeId: idOf(scope), position: {}, rows: [], isPaused: false };
    return last;
  });
  progress.position.openedAt ??= revision;
  const [rows, setRows] = useState(progress.rows);
  const [lateStart, setLateStart] = useState(progress.position.lateStart);
  const [isPaused, setPaused] = useState(progress.isPaused);
  progress.isPaused = isPaused;
  const [isConnected, connected] = useState(false);
  const [error, setError] = useState<Error>();
  const [delay, delayed] = useState<Error>();
  const [shown, show] = useState<{ name: string; revision: number }>();
  const isSuspended = useSuspension(progress.position);
  useWaitingForData(!isConnected && !error && !isPaused);
  useLayoutEffect(() => {
    if (isPaused || isSuspended) return undefined;
    const events = (all: KeyEvent[]) => {
      const total = (progress.rows[0]?.number ?? 0) + all.length;
      const newest = all
        .slice(-rowsMax)
        .reverse()
        .map((event, at) => rowOf(event, total - at));
      progress.rows = [...newest, ...progress.rows].slice(0, rowsMax);
    };
    const stop = new AbortController();
    watchScope(scope, progress.position, stop.signal, { events, connected, delayed }).catch(setError);
    const timer = setInterval(() => {
      setRows(progress.rows);
      setLateStart(progress.position.lateStart);
    }, drawEveryMs);
    return () => {
      stop.abort();
      connected(false);
      clearInterval(timer);
    };
  }, [isPaused, isSuspended]);
  const total = rows[0]?.number ?? 0;
  const actions = !error && (
    <>
      <small>
        {total > rowsMax && `the last ${rowsMax} of `}
        {count(total)} received
      </small>
      {isPaused ? (
        <Badge>Paused</Badge>
      ) : (
        <Badge tone={isConnected ? "good" : "warn"}>{isConnected ? "Live" : "Connecting"}</Badge>
      )}
      <Button shortcut="p" onClick={() => setPaused(!isPaused)}>
        {isPaused ? "Continue" : "Pause"}
      </Button>
    </>
  );
  return (
    <Card title="Changes" actions={actions}>
      <Problem error={error} />
      {delay && !error && !isPaused && (
        <p class="note warn">The watch keeps trying to connect. {delay.message}</p>
      )}
      {lateStart && (
        <p class="note plain">
          The watch could not connect at first. It lists the changes after revision {lateStart}.
        </p>
      )}
      <Table
        rows={rows}
        idOf={({ number }) => number}
        empty="Changes appear here as they happen."
        columns={{
          Received: ({ time }) => time,
          Revision: ({ revision }) => revision,
          Change: ({ type }) => <Badge tone={tones[type]}>{type}</Badge>,
          Key: ({ key }) => <KeyLink name={key} />,
          Value: ({ type, value }) =>
            type === "put" && (
              <ListedValue>
                <code>{value}</code>
              </ListedValue>
            ),
          Actions: ({ type, key, revision }) =>
            type === "put" && (
              <Button
                class="quiet"
                aria-label={`Show revision ${revision} of ${key}`}
                onClick={() => show({ name: key, revision })}
              >
                Show
              </Button>
            ),
        }}
      />
      {shown && <ChangeDialog {...shown} close={() => show(undefined)} />}
    </Card>
  );
}

/** The rows keep only the start of each value, so this reads the whole one from the history. */
function ChangeDialog({ name, revision, close }: { name: string; revision: number; close: () => void }) {
  const { data, error } = useLoad(() => getKey(name, revision), []);
  return (
    <Dialog title={`${name} at revision ${revision}`} close={close}>
      <Problem error={error} />
      {data && <RevisionView name={name} revision={revision} value={data.value} />}
      <div class="buttons">
        <Button onClick={close}>Close</Button>
      </div>
    </Dialog>
  );
}
