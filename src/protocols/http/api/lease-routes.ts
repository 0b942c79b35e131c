import type { ListedLease } from "../../../client/kv-client.ts";
import { hasCode } from "../../../client/kv-error.ts";
import { badRequest, HttpError } from "../../http1/http-error.ts";
import { jsonResponse } from "../../http1/response.ts";
import { jsonField } from "../../json/records.ts";
import { repeatableLeaseIdOf } from "./idempotency.ts";
import { largeJsonResponse } from "./large-json.ts";
import { ListPage } from "./list-page.ts";
import { leaseTtl } from "./parameters.ts";
import type { Route } from "./route.ts";

export const leaseRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/leases",
    name: "listLeases",
    isCoordination: true,
    summary: "List the leases in the order of their ids",
    query: ["limit"],
    responses: { 200: "Leases" },
    answer: async (call) => {
      const page = new ListPage<ListedLease>(call);
      for await (const lease of call.client.leases.list()) if (!page.add(lease, 0)) break;
      return page.response(() => ({ leases: page.rows }));
    },
  },
  {
    method: "POST",
    path: "/v1/leases",
    name: "grantLease",
    isCoordination: true,
    summary: "Make a lease",
    query: ["ttl"],
    required: { ttl: leaseTtl },
    isOneCommand: true,
    responses: { 201: "Lease" },
    answer: async (call) => {
      const { client, host, metered, writeOptions } = call;
      const ttlMs = call.given.ttl;
      if (typeof ttlMs !== "number") throw badRequest("a lease needs a TTL, such as ?ttl=30s");
      host.server?.services.counter?.askedForLease(metered);
      const id = repeatableLeaseIdOf(call);
      const granted = await client.leases
        .grant({ ...writeOptions, ...(id && { id }), ttlMs })
        .catch(explainReuse);
      return jsonResponse({ id: granted, ttlMs }, 201);
    },
  },
  {
    method: "GET",
    path: "/v1/leases/{id}",
    name: "showLease",
    isCoordination: true,
    summary: "Show a lease with its keys",
    responses: { 200: "Lease" },
    answer: async (call) => {
      const lease = (await call.client.leases.show(call.given.id!)) ?? noLease();
      return largeJsonResponse(call, () => ({
        ...lease,
        keys: lease.keys.map((key) => jsonField("key", key)),
      }));
    },
  },
  {
    method: "DELETE",
    path: "/v1/leases/{id}",
    name: "revokeLease",
    isCoordination: true,
    summary: "End a lease, and delete its keys",
    isOneCommand: true,
    responses: { 200: "Done" },
    answer: async ({ client, given, writeOptions }) =>
      jsonResponse({ ok: (await client.leases.revoke(given.id!, writeOptions)) || noLease() }),
  },
  {
    method: "POST",
    path: "/v1/leases/{id}/renew",
    name: "renewLease",
    isCoordination: true,
    summary: "Start the TTL of a lease again",
    runsEachTime: true,
    responses: { 200: "Lease" },
    answer: async ({ client, given: { id } }) =>
      jsonResponse({ id, ttlMs: (await client.leases.renew(id!)) ?? noLease() }),
  },
];

/** The id follows from the idempotency key, which the cluster forgets sooner than a long lease. */
function explainReuse(error: unknown): never {
  if (!hasCode(error, "ErrLeaseExists")) throw error;
  const text =
    "Cannot grant the lease: an earlier request with this Idempotency-Key has granted one; draw a new key";
  throw new HttpError(422, "ErrKeyReused", text);
}

function noLease(): never {
  throw new HttpError(404, "ErrNoLease", "The lease has expired, was revoked, or never existed", "done");
}
