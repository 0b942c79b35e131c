import { useState } from "preact/hooks";
import { allKeys, isPrefix, queryOf, scopeOfKey } from "./access/scope.ts";
import { ScopeLinks } from "./access/scope-links.tsx";
import { useRights } from "./access/use-rights.ts";
import { read } from "./api.ts";
import { holderOf, keyIn } from "./byte-text.ts";
import type { Status } from "./cluster/health.ts";
import { Button, ChangeButton, Dialog, PrefixSearch } from "./parts/controls.tsx";
import { HideValuesSwitch, ListedValue } from "./parts/hidden-values.tsx";
import { Card, KeyLink, PageHead, Problem, Table } from "./parts/layout.tsx";
import { linkTo } from "./parts/route.ts";
import { useLoad } from "./parts/use-load.ts";
import { count, duration, firstOf, keysText } from "./quantities.ts";
import { write } from "./write.ts";

/** The key of a program that holds a lock or waits for it. */
interface Contender {
  /** Absent if somebody has written the key without its lease. */
  readonly lease?: string;
  readonly created: number;
}

interface Lock {
  readonly holder: Contender;
  /** Who holds the lock, if the history still knows that. */
  readonly user?: string;
  readonly waiters: readonly Contender[];
}

interface Lease {
  readonly id: string;
  readonly ttlMs: number;
  readonly remainingMs: number;
  readonly keyCount: number;
}

const everyMs = 2_000;
/** Longer lists are for the command line. */
const leasesMax = 100;
const waitersMax = 3;
const shownKeysMax = 3;
/** The server sends all keys of a lease, so those of a larger one are loaded only on request. */
const loadedKeysMax = 1_000;
const keysEveryMs = 30_000;

export function LocksPage({ prefix: asked, status }: { prefix: string; status: Status | undefined }) {
  const rights = useRights();
  const offered = rights.readableWithin("").filter((each) => isPrefix(each) && each.prefix !== "");
  const prefix = asked || (offered[0]?.prefix ?? "");
  const mayList = rights.mayRead({ prefix });
  return (
    <>
      <PageHead title="Locks and leases">
        {mayList && <HideValuesSwitch />}
        <PrefixSearch
          label="Prefix of the locks"
          placeholder="Locks that start with…"
          prefix={asked}
          change={(text) => location.replace(linkTo("locks", { prefix: text || undefined }))}
        />
      </PageHead>
      <ScopeLinks label="You may list" page="locks" scopes={offered} current={{ prefix }} />
      {mayList ? (
        <LocksAndLeases key={prefix} status={status} prefix={prefix} />
      ) : (
        <p class="note plain">
          Enter a prefix that you may read. Without one, this page needs the permission to read all keys,
          because locks and leases can have any key.
        </p>
      )}
    </>
  );
}

/** With a prefix, it shows only locks. */
function LocksAndLeases({ status, prefix }: { status: Status | undefined; prefix: string }) {
  const total = status?.nodes.find(({ nodeId }) => nodeId === status.self)?.leases;
  const query = prefix ? queryOf({ prefix }) : {};
  const locks = useLoad(() => read<{ locks: Lock[]; more: boolean }>("locks", query), [], everyMs);
  const leases = useLoad(
    async () =>
      prefix ? undefined : read<{ leases: Lease[]; more: boolean }>("leases", { limit: leasesMax }),
    [],
    everyMs,
  );
  const heldBy = (id: string): Lock[] => locks.data?.locks.filter(({ holder }) => holder.lease === id) ?? [];
  const rights = useRights();
  return (
    <>
      <Card
        title="Locks"
        actions={locks.data?.more && <small>There may be more locks than these. Enter a prefix.</small>}
      >
        <Problem error={locks.error} />
        <Table
          rows={locks.data?.locks}
          idOf={(lock) => keyIn(lock, "name")}
          empty={
            locks.data?.more
              ? "The locks are too large to list."
              : prefix
                ? "Nobody holds a lock with this prefix."
                : "Nobody holds a lock. Try: kvraft lock locks/backup -- sleep 60"
          }
          columns={{
            Lock: (lock) => <b class="code">{keyIn(lock, "name")}</b>,
            Holder: ({ holder, user }) => (
              <>
                <ListedValue>{holderOf(holder)}</ListedValue>
                {user && <small>user {user}</small>}
                <small>{holder.lease ? `lease ${holder.lease}` : "no lease"}</small>
              </>
            ),
            Fence: ({ holder }) => holder.created,
            Waiting: ({ waiters }) => (
              <>
                {count(waiters.length)}
                {waiters.length > 0 && (
                  <small>
                    <ListedValue>
                      {waiters
                        .slice(0, waitersMax)
                        .map((waiter) => holderOf(waiter) || waiter.lease)
                        .join(", ")}
                    </ListedValue>
                  </small>
                )}
              </>
            ),
            Actions: ({ holder, ...lock }) =>
              holder.lease !== undefined &&
              rights.mayEdit(scopeOfKey(keyIn(holder))) && (
                // A new holder closes the dialog, so that nobody revokes a lease that it has not named.
                <Revocation
                  key={holder.lease}
                  title={`Revoke the lock ${keyIn(lock, "name")}`}
                  id={holder.lease}
                  locks={heldBy(holder.lease)}
                />
              ),
          }}
        />
      </Card>
      {!prefix && (
        <Card
          title="Leases"
          actions={
            leases.data?.more && (
              <small>
                {total !== undefined && `There are ${count(total)} leases. `}kvraft lease list shows all.
              </small>
            )
          }
        >
          <Problem error={leases.error} />
          <Table
            rows={leases.data?.leases}
            idOf={({ id }) => id}
            empty="There are no leases."
            columns={{
              Lease: ({ id }) => <code>{id}</code>,
              Keys: (lease) => <FirstKeys {...lease} />,
              Remaining: ({ remainingMs, ttlMs }) => (
                <>
                  <progress aria-label="Remaining time" max={ttlMs} value={remainingMs} />
                  <small>
                    {duration(remainingMs)} of {duration(ttlMs)}
                  </small>
                </>
              ),
              Holds: ({ id }) => (
                <code>
                  {heldBy(id)
                    .map((lock) => keyIn(lock, "name"))
                    .join(", ") || "–"}
                </code>
              ),
              Actions: (lease) => <LeaseActions lease={lease} locks={heldBy(lease.id)} />,
            }}
          />
        </Card>
      )}
    </>
  );
}

/** Returns undefined while the keys are loading. Returns no keys for a large lease, and unless `isWanted`. */
function useKeysOf({ id, keyCount }: Lease, isWanted = true): string[] | undefined {
  const isLoaded = isWanted && keyCount > 0 && keyCount <= loadedKeysMax;
  const load = async (): Promise<string[]> =>
    isLoaded ? (await read<{ keys: object[] }>(`leases/${id}`)).keys.map((key) => keyIn(key)) : [];
  return useLoad(load, [keyCount, isWanted], keysEveryMs).data;
}

function FirstKeys(lease: Lease) {
  const { keyCount } = lease;
  const names = useKeysOf(lease)?.slice(0, shownKeysMax) ?? [];
  if (names.length === 0) return <>{keysText(keyCount)}</>;
  return (
    <div class="lease-keys">
      {names.map((name) => (
        <KeyLink key={name} name={name} />
      ))}
      {keyCount > names.length && <small>and {count(keyCount - names.length)} more</small>}
    </div>
  );
}

function LeaseActions({ lease, locks }: { lease: Lease; locks: readonly Lock[] }) {
  const { id, keyCount } = lease;
  const rights = useRights();
  const mayEditAll = rights.mayEdit(allKeys);
  const keys = useKeysOf(lease, rights.mayWriteAny && !mayEditAll);
  const mayRevoke =
    mayEditAll || (rights.mayWriteAny && keys?.every((key) => rights.mayEdit(scopeOfKey(key))));
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button class="quiet" onClick={() => setOpen(true)}>
        Show {keysText(keyCount)}
      </Button>
      {isOpen && (
        <Dialog title={`Keys of lease ${id}`} close={() => setOpen(false)}>
          <LeaseKeys id={id} />
          <div class="buttons">
            <Button onClick={() => setOpen(false)}>Close</Button>
          </div>
        </Dialog>
      )}
      {mayRevoke && <Revocation title={`Revoke lease ${id}`} id={id} locks={locks} />}
    </>
  );
}

/** `locks` are those that the lease holds. Their holders appear also while values are hidden. */
function Revocation({ title, id, locks }: { title: string; id: string; locks: readonly Lock[] }) {
  return (
    <ChangeButton
      class="quiet danger"
      label="Revoke"
      title={title}
      submit={(_, caller) => write(caller, "DELETE", `leases/${id}`)}
    >
      {locks.map((lock) => (
        <p key={keyIn(lock, "name")}>
          The lock <b class="code">{keyIn(lock, "name")}</b> is held by{" "}
          <b>{holderOf(lock.holder) || "an unnamed program"}</b>.
        </p>
      ))}
      <p>
        This revokes the lease <code>{id}</code>. It deletes all keys of the lease and frees its locks,
        although their holder may still be working. You cannot undo it.
      </p>
      <RevokedKeys id={id} />
    </ChangeButton>
  );
}

function RevokedKeys({ id }: { id: string }) {
  const { data, error } = useLoad(() => read<{ keys: object[] }>(`leases/${id}`), [], "change");
  if (data === undefined || error)
    return (
      <p class="note plain">
        {error ? `The keys of the lease are unknown. ${error.message}` : "Counting the keys of the lease…"}
      </p>
    );
  const total = data.keys.length;
  const names = data.keys.slice(0, shownKeysMax).map((key) => keyIn(key));
  return (
    <p class={`note ${total > 1 ? "warn" : "plain"}`}>
      The lease has {keysText(total)}
      {total > 0 && `: ${firstOf(names, total)}`}.
    </p>
  );
}

function LeaseKeys({ id }: { id: string }) {
  const { data, error } = useLoad(() => read<{ keys: object[] }>(`leases/${id}`), []);
  return (
    <>
      <Problem error={error} />
      <Table
        rows={data?.keys}
        idOf={keyIn}
        empty="The lease has no keys."
        columns={{ Key: (key) => <KeyLink name={keyIn(key)} /> }}
      />
    </>
  );
}
