import { targetAt } from "../../../client/reads/moment-target.ts";
import { authorSteps, planAuthorRollback } from "../../../client/writes/author-rollback.ts";
import { applySteps, planRollback, previewSteps, rollbackSteps } from "../../../client/writes/rollback.ts";
import { parseMoment } from "../../../config/moment.ts";
import { emptyBytes } from "../../../lib/bytes.ts";
import { rangeOfPrefix } from "../../../wire/key-range.ts";
import { badRequest, quoted } from "../../http1/http-error.ts";
import { jsonResponse } from "../../http1/response.ts";
import { rollbackJson } from "../../json/rollback.ts";
import { parameters } from "./parameters.ts";
import type { Route } from "./route.ts";

export const rollbackRoute: Route = {
  method: "POST",
  path: "/v1/rollback",
  name: "rollback",
  kind: "transaction",
  summary: "Put the keys with a prefix back as they were, or show what that would change",
  query: ["prefix", "to", "author", "partial", "previewed", "dryRun", "listed", "all", "encoding"],
  required: { to: { description: parameters.to.description, schema: parameters.to.schema } },
  responses: { 200: "Rollback" },
  async answer({
    client,
    host,
    exchange,
    given: { prefix = emptyBytes, to, author, partial = false, previewed, dryRun = false, listed, all },
  }) {
    if (to === undefined) throw badRequest("to is missing; give a revision, or a duration such as 10m");
    if (prefix.length === 0 && all !== true)
      throw badRequest("prefix is empty or missing; give one, or add all=1 to roll back all keys");
    if (listed !== undefined && !dryRun)
      throw badRequest("listed needs dryRun=1; give both, or leave out listed");
    const wallMs = (): number => host.env.clock.wallMs();
    const moment = parseMoment(to.trim(), wallMs());
    if (typeof moment === "string") throw badRequest(`to is ${quoted(to)}, ${moment}`);
    if (previewed !== undefined && !("revision" in moment && moment.revision <= previewed))
      throw badRequest("previewed needs the revision in the field to of the same preview");
    if (partial && author === undefined)
      throw badRequest("partial needs author; give both, or leave out partial");
    const { start, end } = rangeOfPrefix(prefix);
    const present = await planRollback(
      client,
      { start, ...(end && { end }) },
      await targetAt(client, moment, wallMs),
    );
    const plan = { ...present, revision: previewed ?? present.revision, signal: exchange.signal };
    const onGrowth = (bytes: number): void => exchange.hold(bytes);
    const ofAuthor =
      author === undefined
        ? undefined
        : await planAuthorRollback(client, { ...plan, author, isPartial: partial, onGrowth });
    const nowMs = wallMs();
    const steps = ofAuthor ? authorSteps(client, ofAuthor, nowMs) : rollbackSteps(client, plan, nowMs);
    const summary = await (dryRun
      ? previewSteps(steps, listed)
      : applySteps(client, steps, { again: `roll back to revision ${plan.to} again` }));
    return jsonResponse(rollbackJson(ofAuthor ?? plan, summary, dryRun));
  },
};
