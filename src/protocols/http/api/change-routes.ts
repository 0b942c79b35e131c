import type { RevisionChanges } from "../../../client/kv-client.ts";
import { presentRevisionOf } from "../../../client/reads/present-revision.ts";
import { changesIn, type RollbackSummary } from "../../../client/writes/rollback.ts";
import { applyUndo, planUndo, previewUndo, undoSteps } from "../../../client/writes/undo.ts";
import { badRequest, HttpError, quoted } from "../../http1/http-error.ts";
import { jsonResponse } from "../../http1/response.ts";
import { jsonField, originJson } from "../../json/records.ts";
import { undoJson } from "../../json/rollback.ts";
import { atRevision } from "./key-routes.ts";
import { ListPage } from "./list-page.ts";
import { wantedRange } from "./list-routes.ts";
import type { Route } from "./route.ts";

const listedKeysMax = 20;

export const changeRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/changes",
    name: "changes",
    kind: "range",
    summary: "List the revisions that have changed keys of a prefix or a range, the newest first",
    query: ["prefix", "start", "end", "since", "limit", "revision", "stale", "encoding"],
    responses: { 200: "Changes" },
    async answer(call) {
      const { since = 0, revision } = call.given;
      const page = new ListPage<RevisionChanges>(call);
      const options = {
        ...wantedRange(call.given),
        since,
        ...atRevision(revision),
        limit: page.rowsMax + 1,
        maxKeys: listedKeysMax,
      };
      for await (const changes of call.client.changes({ ...options, signal: call.exchange.signal }))
        if (
          !page.add(
            changes,
            changes.keys.reduce((sum, { key }) => sum + 3 * key.length + 100, 0),
          )
        )
          break;
      return page.response(() => ({
        changes: page.rows.map(({ revision, counts, keys, ...origin }) => ({
          revision,
          ...originJson(origin),
          counts,
          keys: keys.map(({ type, key }) => ({ type, ...jsonField("key", key) })),
        })),
      }));
    },
  },
  {
    method: "POST",
    path: "/v1/undo",
    name: "undo",
    kind: "transaction",
    summary: "Take back all changes of one revision, or none if one of its keys has changed since",
    query: ["revision", "prefix", "start", "end", "previewed", "dryRun", "partial", "encoding"],
    required: {
      revision: {
        description: "The revision that is taken back.",
        schema: { type: "integer", minimum: 1, maximum: 10 ** 15 },
      },
    },
    responses: { 200: "Undo" },
    async answer({ client, host, exchange, given }) {
      const { revision, previewed, dryRun = false, partial = false } = given;
      if (revision === undefined)
        throw badRequest("revision is missing; GET /v1/changes lists the revisions");
      const range = wantedRange(given);
      const plan = await planUndo(client, {
        range,
        revisions: [revision],
        isPartial: partial,
        revision: await presentRevisionOf(client, { ...range, ...atRevision(previewed) }),
        signal: exchange.signal,
        onGrowth: (bytes) => exchange.hold(bytes),
      });
      const nowMs = host.env.clock.wallMs();
      const steps = () => undoSteps(client, plan, nowMs);
      const preview = await previewUndo(plan, steps());
      const summary = dryRun || changesIn(preview) === 0 ? preview : await applyUndo(client, plan, steps());
      if (!dryRun && !partial && summary.counts.conflict > 0) throw nothingUndone(summary);
      return jsonResponse(undoJson(plan, summary, dryRun));
    },
  },
];

function nothingUndone({ counts: { conflict, skip }, samples: [first] }: RollbackSummary): HttpError {
  const key = quoted(Buffer.from(first!.key).toString("latin1"));
  const keys = conflict === 1 ? `${key} has` : `${conflict} keys, such as ${key}, have`;
  const cause = skip > 0 ? "a lease or an expired TTL" : "changed since";
  return new HttpError(
    409,
    "Conflict",
    `Nothing was undone: ${keys} ${cause}; a partial undo (partial=1) takes back the other keys`,
  );
}
