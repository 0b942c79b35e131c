/** The calls of the S3 API that a storage needs. They reject with AwsFailures. */
import { type Bytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { noteGarbage } from "../collector.ts";
import { codeOf } from "../error-code.ts";
import { AwsFailure, childOf, elementText, rootOf } from "./aws-http.ts";
import type { S3Bucket } from "./s3-bucket.ts";

/** A file travels in parts of this size, so that memory is bounded, and a failure costs only one part. */
const partBytesMin = 8 * 1024 * 1024;
/** The most parts of one multipart upload. S3 allows 10,000. */
const partsMax = 9_000;

const ignore = (): void => {};

/** S3 may take minutes to join the parts of an object. */
const completionMsMax = 15 * 60_000;
/** What stores answer that do not know conditional writes. */
const unknownHeaderCodes = ["NotImplemented", "HTTP 501", "InvalidArgument", "InvalidRequest"];

/**
 * Returns the sizes of the objects behind the key `after` by their keys, without those that have a slash after the prefix.
 * It ends with the page that brings `enough` of them.
 */
export async function listObjects(
  bucket: S3Bucket,
  prefix: string,
  after = "",
  enough = Infinity,
  isWanted = (_key: string): boolean => true,
): Promise<{ sizes: Map<string, number>; isWhole: boolean }> {
  const sizes = new Map<string, number>();
  for (let token: string | undefined; ;) {
    const from: Record<string, string> = token
      ? { "continuation-token": token }
      : after
        ? { "start-after": after }
        : {};
    const query = { "list-type": "2", prefix, delimiter: "/", ...from };
    const page = await bucket.ask({ method: "GET", key: "", query }, (answer) =>
      rootOf(answer, "ListBucketResult"),
    );
    for (const item of [childOf(page, "Contents") ?? []].flat()) {
      const key = elementText(item, "Key") ?? "";
      // Some stores ignore `start-after`.
      if (key > after && isWanted(key)) sizes.set(key, Number(elementText(item, "Size") ?? 0));
    }
    const isWhole = elementText(page, "IsTruncated") !== "true";
    if (isWhole || sizes.size >= enough) return { sizes, isWhole };
    const next = elementText(page, "NextContinuationToken");
    if (!next || next === token) throw new AwsFailure("", "the list does not go on");
    token = next;
  }
}

/** Asks by a list, because the answer to a HEAD request has no body that could say why it failed. */
export async function hasObject(bucket: S3Bucket, key: string): Promise<boolean> {
  return (await listObjects(bucket, key, "", 1)).sizes.has(key);
}

export interface Upload {
  readonly key: string;
  readonly size: number;
  /** Returns the bytes from `at` to `end`, which are valid until the next call. Each range follows the one before. */
  readonly read: (at: number, end: number) => Promise<Bytes>;
  /** The HTTP headers that are stored with the object. */
  readonly headers: Readonly<Record<string, string>>;
  readonly sent: (bytes: number) => void;
}

/**
 * Writes an object unless it exists, where the store can tell. Returns false if it exists, which it also does after an
 * attempt whose answer was lost.
 */
export async function putNewObject(bucket: S3Bucket, upload: Upload): Promise<boolean> {
  try {
    await putObject(bucket, upload, (request, read) =>
      bucket
        .ask({ ...request, headers: { ...request.headers, "if-none-match": "*" } }, read)
        .catch((error: unknown) => {
          if (!unknownHeaderCodes.includes(codeOf(error) ?? "")) throw error;
          return bucket.ask(request, read);
        }),
    );
    return true;
  } catch (error) {
    if (["PreconditionFailed", "HTTP 412"].includes(codeOf(error) ?? "")) return false;
    throw error;
  }
}

/** `publish` sends the request with which the object appears. */
export async function putObject(
  bucket: S3Bucket,
  { key, size, read, headers, sent }: Upload,
  publish: S3Bucket["ask"] = bucket.ask.bind(bucket),
): Promise<void> {
  const partBytes = Math.max(partBytesMin, Math.ceil(size / partsMax));
  if (size <= partBytes) return publish({ method: "PUT", key, headers, body: await read(0, size) }, ignore);
  const uploadId = await bucket.ask({ method: "POST", key, headers, query: { uploads: "" } }, (answer) =>
    elementText(rootOf(answer, "InitiateMultipartUploadResult"), "UploadId"),
  );
  if (!uploadId) throw new AwsFailure("", "the answer has no UploadId");
  try {
    const parts: { PartNumber: string; ETag: string | null }[] = [];
    for (let at = 0; at < size; at += partBytes) {
      const [partNumber, body] = [`${parts.length + 1}`, await read(at, Math.min(size, at + partBytes))];
      const request = { method: "PUT", key, query: { partNumber, uploadId }, body } as const;
      parts.push({
        PartNumber: partNumber,
        ETag: await bucket.ask(request, ({ headers }) => headers.get("etag")),
      });
      sent(at + body.length);
      noteGarbage(body.length);
    }
    const list = { "@xmlns": "http://s3.amazonaws.com/doc/2006-03-01/", Part: parts };
    const body = toUtf8(Bun.XML.stringify({ CompleteMultipartUpload: list })!);
    const xml = { "content-type": "application/xml" };
    await publish(
      { method: "POST", key, query: { uploadId }, headers: xml, body, workMs: completionMsMax },
      (answer) => rootOf(answer, "CompleteMultipartUploadResult"),
    );
  } catch (error) {
    // An attempt whose answer was lost has completed the upload.
    if (codeOf(error) === "NoSuchUpload" && (await hasObject(bucket, key))) return;
    // Abort the multipart upload, because S3 charges for its parts until then.
    await bucket.ask({ method: "DELETE", key, query: { uploadId } }, ignore).catch(ignore);
    throw error;
  }
}

export interface ObjectPart {
  readonly at: number;
  readonly bytes: Bytes;
  /** The size of the whole object. */
  readonly total: number;
}

/** Yields at least one part. */
export async function* objectParts(
  bucket: S3Bucket,
  key: string,
  partBytes = partBytesMin,
): AsyncGenerator<ObjectPart> {
  for (let at = 0, total = Infinity; at < total;) {
    const part = await readPart(bucket, key, at, Math.min(total, at + Math.min(partBytes, partBytesMin)));
    yield part;
    noteGarbage(part.bytes.length);
    [at, total] = [at + part.bytes.length, part.total];
  }
}

export async function readPart(bucket: S3Bucket, key: string, at: number, end: number): Promise<ObjectPart> {
  const request = { method: "GET", key, headers: { range: `bytes=${at}-${end - 1}` } } as const;
  try {
    return await bucket.ask(request, ({ status, headers, body }) => {
      const range = headers.get("content-range");
      // A server may answer with the whole object (RFC 9110, 14.2).
      if (status === 200 && range === null) return { at, bytes: body.subarray(at), total: body.length };
      const [, first, last, total] = /^bytes (\d+)-(\d+)\/(\d+)$/.exec(range ?? "")?.map(Number) ?? [];
      if (first === at && last === at + body.length - 1 && body.length > 0)
        return { at, bytes: body, total: total! };
      throw new AwsFailure("", "the answer is not the range that was asked for", true);
    });
  } catch (error) {
    // An empty object has no range.
    if (at === 0 && codeOf(error) === "InvalidRange") return { at, bytes: emptyBytes, total: 0 };
    throw error;
  }
}

export async function removeObject(bucket: S3Bucket, key: string): Promise<void> {
  try {
    await bucket.ask({ method: "DELETE", key }, ignore);
  } catch (error) {
    // Some S3 servers answer a repeated DELETE with NoSuchKey.
    if (codeOf(error) !== "NoSuchKey") throw error;
  }
}
