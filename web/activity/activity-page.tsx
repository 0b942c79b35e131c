import type {
  CountedMember,
  LoadRates,
  RequestSender,
  SlowFacts,
} from "../../src/wire/reports/activity-report.ts";
import { useRights } from "../access/use-rights.ts";
import { read } from "../api.ts";
import { keyIn } from "../byte-text.ts";
import type { Status } from "../cluster/health.ts";
import { Card, KeyLink, PageHead, Problem, Table } from "../parts/layout.tsx";
import { linkTo } from "../parts/route.ts";
import { useLoad } from "../parts/use-load.ts";
import { count, rounded, size } from "../quantities.ts";
import { LoadCard } from "./load-card.tsx";
import { SpaceCard } from "./space-card.tsx";

interface Activity {
  readonly members: readonly CountedMember[];
  readonly total: LoadRates;
  readonly prefixes: readonly LoadRates[];
  readonly otherPrefixes: readonly LoadRates[];
  readonly keys: readonly (LoadRates & { isCut: boolean })[];
  readonly clients: readonly (LoadRates & RequestSender)[];
  readonly slowRequests: readonly SlowFacts[];
}

const everyMs = 2_000;
const slowRowsMax = 10;

export function ActivityPage({ prefix, status }: { prefix: string; status: Status | undefined }) {
  const { isAdmin } = useRights();
  const loaded = useLoad(async () => (isAdmin ? read<Activity>("activity") : undefined), [isAdmin], everyMs);
  const data = loaded.error ? undefined : loaded.data;
  const warnings = [
    ...(status?.nodes ?? []).flatMap(({ name, address, problems = [], findings = [] }) =>
      [...problems, ...findings].map((text) => `${name ?? address}: ${text}`),
    ),
    ...(data?.members ?? []).flatMap(({ name, address, error }) =>
      error ? `${name ?? address} is not counted: ${error}` : [],
    ),
  ];
  return (
    <div class="stack activity">
      <PageHead title="Activity">
        {data && (
          <small>
            {rounded(data.total.readsPerSecond)} reads, {rounded(data.total.writesPerSecond)} writes and{" "}
            {rounded(data.total.eventsPerSecond)} watch events per second, with refused requests
          </small>
        )}
      </PageHead>
      <Problem error={loaded.error} />
      {warnings.map((text) => (
        <p key={text} class="note warn">
          {text}
        </p>
      ))}
      {!isAdmin && <p class="note plain">Only administrators see the load and the slow requests.</p>}
      {data && (
        <LoadCard
          by="Prefix"
          rows={[...data.prefixes.filter(prefixOf), ...data.otherPrefixes]}
          total={data.total}
          idOf={prefixOf}
          nameOf={(row) => <PrefixLink prefix={prefixOf(row)} />}
        />
      )}
      <SpaceCard prefix={prefix} />
      {data && (
        <>
          <LoadCard
            by="Key"
            rows={data.keys}
            total={data.total}
            idOf={keyIn}
            nameOf={(row) => (row.isCut ? <PrefixLink prefix={keyIn(row)} /> : <KeyLink name={keyIn(row)} />)}
          />
          <LoadCard
            by="Client"
            rows={data.clients}
            total={data.total}
            idOf={senderText}
            nameOf={senderText}
          />
          <SlowRequests rows={data.slowRequests} />
        </>
      )}
    </div>
  );
}

const prefixOf = (row: object) => keyIn(row, "prefix");

function senderText({ user, address, protocol, certificate }: RequestSender): string {
  return [user, certificate && `certificate ${certificate}`, address, protocol].filter(Boolean).join(" · ");
}

function PrefixLink({ prefix }: { prefix: string }) {
  return (
    <a class="code" href={linkTo("keys", { prefix: prefix || undefined })}>
      {prefix || "(no prefix)"}
    </a>
  );
}

function SlowRequests({ rows }: { rows: readonly SlowFacts[] }) {
  return (
    <Card title="Slow requests">
      <Table
        rows={rows.slice(0, slowRowsMax)}
        idOf={(row) => rows.indexOf(row)}
        columns={{
          Prefix: (row) => (
            <>
              <PrefixLink prefix={prefixOf(row) || keyIn(row, "otherPrefix")} />
              <small>
                {row.kind}, {size(row.bytes)}
              </small>
            </>
          ),
          Client: senderText,
          Answered: ({ timeMs, member }) => (
            <>
              {new Date(timeMs).toLocaleString()}
              <small>by {member}</small>
            </>
          ),
          Duration: ({ durationMs, stages }) => (
            <>
              {count(durationMs)} ms
              <small>
                {stages
                  .filter(({ ms }) => ms > 0)
                  .map(({ name, ms }) => `${name} ${count(ms)}`)
                  .join(" + ")}
              </small>
            </>
          ),
        }}
        empty="No request was slow."
      />
    </Card>
  );
}
