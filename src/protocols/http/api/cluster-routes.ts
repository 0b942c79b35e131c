import { saveInThread } from "../../../backup/download.ts";
import { KvraftError } from "../../../lib/error.ts";
import { HttpError } from "../../http1/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { memberListJson } from "../../json/records.ts";
import { activityJson, usageJson } from "../../json/reports.ts";
import { largeJsonResponse } from "./large-json.ts";
import type { ApiCall, Route } from "./route.ts";

export const clusterRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/status",
    name: "status",
    summary: "Show the status of every member. This works without a leader",
    responses: { 200: "Status" },
    answer: async (call) => {
      const { self, nodes } = await call.host.statusOf(call);
      nodes.sort((a, b) => a.address.localeCompare(b.address));
      return jsonResponse({ leader: self?.leader || null, self: self?.nodeId, nodes });
    },
  },
  {
    method: "GET",
    path: "/v1/members",
    name: "members",
    summary: "List the members, each with its role and its lag",
    responses: { 200: "Members" },
    answer: async ({ client }) => jsonResponse(memberListJson(await client.members())),
  },
  {
    method: "GET",
    path: "/v1/activity",
    name: "activity",
    summary: "Show the busiest prefixes, keys and clients of all members, and the latest slow requests",
    responses: { 200: "Activity" },
    answer: async ({ client }) => jsonResponse(activityJson(await client.activity())),
  },
  {
    method: "GET",
    path: "/v1/usage",
    name: "usage",
    summary: "Measure the space that prefixes and the largest keys take, with their history",
    query: ["prefix", "depth", "encoding"],
    responses: { 200: "Usage" },
    answer: async (call) => {
      const { prefix, depth } = call.given;
      const usage = await call.client.usage({ prefix, depth, signal: call.exchange.signal });
      return largeJsonResponse(call, () => usageJson(usage));
    },
  },
  {
    method: "GET",
    path: "/v1/snapshot",
    name: "snapshot",
    summary: "Download a backup, the same file that kvraft snapshot save writes",
    responses: { 200: "application/vnd.sqlite3" },
    counts: "backups",
    answer: snapshot,
  },
];

async function snapshot({ client, host, exchange }: ApiCall): Promise<HttpResponse> {
  const stream = await client.snapshot({ fresh: true });
  exchange.defer(() => void stream.close());
  const file = await saveInThread(stream, host, exchange.signal).catch((error: unknown) => {
    if (!(error instanceof KvraftError)) throw error;
    if (!exchange.signal.aborted) host.log("warn", error.message);
    throw new HttpError(503, error.code, error.message, "not-done");
  });
  exchange.defer(() => file.close());
  return {
    status: 200,
    headers: {
      "Content-Type": "application/vnd.sqlite3",
      "Content-Disposition": `attachment; filename="backup-${stream.revision}.kvraft"`,
      "Content-Length": `${file.bytes}`,
      "Kvraft-Revision": `${stream.revision}`,
    },
    body: async (write) => {
      for await (const chunk of file.chunks) await write(chunk);
    },
  };
}
