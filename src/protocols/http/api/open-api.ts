import { reasonPhrases } from "../../http1/response.ts";
import { named } from "../../json/schema.ts";
import { idempotencyKeyLengthMax, sessionPattern } from "./idempotency.ts";
import { type ParameterName, parameters } from "./parameters.ts";
import type { Route } from "./route.ts";
import { schemas } from "./schemas.ts";

const etag = { type: "string", pattern: '^(\\*|(W/)?"[!#-~]*"(, ?(W/)?"[!#-~]*"){0,15})$' };
const requestHeaders = {
  "If-Match": {
    description: "The key must have one of these ETags. With *, the key must exist.",
    schema: etag,
  },
  "If-None-Match": {
    description: "The key must have none of these ETags. With *, the key must not exist.",
    schema: etag,
  },
  "Idempotency-Key": {
    description:
      "A new random key for each write, such as a UUID. For ten minutes, a repeat of the request gets the first " +
      "outcome, and changes nothing.",
    schema: {
      type: "string",
      pattern: `^[!#-+\\--~]{1,${idempotencyKeyLengthMax}}$|^"[ !#-\\[\\]-~]{1,${idempotencyKeyLengthMax}}"$`,
    },
  },
  "Kvraft-Session": {
    description:
      "NAME, NUMBER, BORN: the write's place in a session of the client. A repeat gets the first outcome, and changes " +
      "nothing. It needs the parameter cluster, and excludes Idempotency-Key.",
    schema: { type: "string", pattern: sessionPattern },
  },
  "Last-Event-ID": {
    description: "Continues after the event with this id. It overrides the parameter from.",
    schema: { type: "string", pattern: "^[0-9]{1,15}(\\.[1-9][0-9]{0,8})?$" },
  },
};

const answerHeaders = {
  "Kvraft-Cluster": "The id of the cluster.",
  "Kvraft-Time": "The time on the cluster's lease clock, in milliseconds.",
};

const recordHeaders = {
  ETag: "The revision of the last change of the key, in quotes.",
  "Kvraft-Revision": "The revision of the database that was read.",
  "Kvraft-Created": "The revision at which the key was created.",
  "Kvraft-Modified": "The revision of the last change of the key.",
  "Kvraft-Count": "How often the key was written since it was created.",
  "Kvraft-Lease": "The id of the lease, if the key has one.",
  "Kvraft-Expires": "When the key expires, if it has a TTL.",
  "Kvraft-Age-Ms":
    "For a stale read: by how many milliseconds the data may be out of date, if that is known.",
};

const failures = {
  400: "The request is not valid.",
  401: "The request needs a login, or its credentials are wrong.",
  403: "The request is not allowed.",
  404: "The thing does not exist.",
  409: "The request does not fit the present data, or the lock is taken. Nothing was changed.",
  410: "The revision is compacted, or the event id is not of this cluster.",
  412: "The condition is false. Nothing was changed.",
  413: "A key, a value, the body or the result is too large.",
  414: "The URL is too long.",
  421: "This cluster is a standby, fenced, or not the one that the request names. Nothing was changed.",
  422: "The Idempotency-Key, or the number of Kvraft-Session, was used for another request. Nothing was changed.",
  429: "The user has too many recent idempotency keys. Nothing was changed.",
  431: "The path and the headers are too large.",
  503: "Nothing was done. The request can be sent again.",
  504: "The write may have been applied, or may still be applied.",
  507: "The data directory has reached its quota. Nothing was changed.",
};

/** Returns the OpenAPI 3.1 description of the routes. */
export function openApiDocument(routes: readonly Route[], version: string, pathPrefix = ""): object {
  const paths: Record<string, object> = {};
  for (const route of routes)
    paths[route.path] = { ...paths[route.path], [route.method.toLowerCase()]: operationOf(route) };
  return {
    openapi: "3.1.0",
    info: {
      title: "kvraft",
      version,
      description: "A replicated key-value database. Every member answers every request.",
    },
    ...(pathPrefix !== "" && { servers: [{ url: pathPrefix }] }),
    security: [{}, { token: [] }, { password: [] }],
    paths,
    components: {
      schemas,
      responses: mapValues(failures, (description) => ({ description, content: contentOf("Error") })),
      securitySchemes: {
        token: { type: "http", scheme: "bearer" },
        password: { type: "http", scheme: "basic" },
      },
    },
  };
}

function operationOf({
  name,
  path,
  summary,
  description,
  query = [],
  required,
  headers = [],
  body,
  responses,
  isPublic,
  isOneCommand,
}: Route): object {
  const inPath = [...path.matchAll(/\{(\w+)\}/g)].map((match) => match[1] as ParameterName);
  return {
    operationId: name,
    summary,
    description,
    security: isPublic && [],
    parameters: [
      ...inPath.map((each) => parameterOf(each, "path")),
      ...query.map((each) => ({
        ...parameterOf(each, "query"),
        ...(required?.[each] && { required: true, ...required[each] }),
      })),
      parameterOf("cluster", "query"),
      ...[...headers, ...(isOneCommand ? (["Idempotency-Key", "Kvraft-Session"] as const) : [])].map(
        (each) => ({ name: each, in: "header", ...requestHeaders[each] }),
      ),
    ],
    requestBody: body && { required: body in schemas, content: contentOf(body) },
    responses: {
      ...mapValues(failures, (_, status) => ({ $ref: `#/components/responses/${status}` })),
      ...mapValues(responses, (content, status) => ({
        description: reasonPhrases[Number(status)],
        headers: mapValues({ ...answerHeaders, ...(name === "get" && recordHeaders) }, (description) => ({
          description,
          schema: { type: "string" },
        })),
        ...(content !== "" && { content: contentOf(content) }),
      })),
    },
  };
}

function parameterOf(name: ParameterName, place: "path" | "query"): object {
  const { description, schema } = parameters[name];
  return { name, in: place, required: place === "path", description, schema };
}

function contentOf(content: string): object {
  if (content in schemas) return { "application/json": { schema: named(content) } };
  return {
    [content]: content === "application/octet-stream" ? { schema: { type: "string", format: "binary" } } : {},
  };
}

function mapValues(
  record: Readonly<Record<string, string>>,
  map: (value: string, key: string) => object,
): object {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, map(value, key)]));
}
