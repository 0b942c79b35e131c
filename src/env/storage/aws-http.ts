/** One HTTP request to S3 or to a service for credentials, and what its failure means. */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { getCACertificates } from "node:tls";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { certificateProblemOf } from "../crypto/tls-problems.ts";
import { codeOf } from "../error-code.ts";

export interface AwsResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Bytes;
}

/** Its message comes from the other side, and may quote secrets of the request. */
export class AwsFailure extends Error {
  readonly code: string;
  /** Whether the same request may succeed later. */
  readonly isPassing: boolean;
  wayOut: string | undefined;
  /** The region of the bucket, if the server has named it. */
  region: string | undefined;

  constructor(code: string, message: string, isPassing = false, wayOut?: string) {
    super(message);
    this.code = code;
    this.isPassing = isPassing;
    this.wayOut = wayOut;
  }
}

const passingStatuses = [408, 429, 500, 502, 503, 504];
/** The AWS error codes that are worth a retry, whatever the HTTP status. */
const passingCodes = [
  ...[
    "InternalError",
    "SlowDown",
    "ServiceUnavailable",
    "RequestTimeout",
    "OperationAborted",
    "IncompleteBody",
  ],
  ...[
    "BadDigest",
    "XAmzContentSHA256Mismatch",
    "Throttling",
    "IDPCommunicationError",
    "ConditionalRequestConflict",
  ],
];

/** The slowest line that is expected. */
const bytesPerMsMin = 100;
/** What an answer without a length is taken to have: a full page of a list. */
const unknownBytes = 512 * 1024;

/** Aborts a request after a time that grows with its bytes. */
class TimeLimit implements Disposable {
  ms: number;
  readonly #aborts = new AbortController();
  readonly #beganMs = performance.now();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(ms: number) {
    this.ms = ms;
    this.allowFor(0);
  }

  get signal(): AbortSignal {
    return this.#aborts.signal;
  }

  allowFor(bytes: number): void {
    this.ms += Math.min(bytes || 0, 2 ** 32) / bytesPerMsMin;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#aborts.abort(), this.#beganMs + this.ms - performance.now());
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }
}

export class AwsHttp {
  readonly #privateCas: readonly string[];
  #cas: string[] | undefined;

  /** Trusts the CAs in the file `ca`, beside those of the machine and of the runtime. */
  constructor(ca: string | undefined) {
    this.#privateCas = ca === undefined ? [] : readCas(ca);
  }

  /**
   * Sends a request. Rejects with an AwsFailure unless the status is 2xx: following a redirect would leak tokens. The time
   * limit is `answerMs` plus the time that request and response take on a slow link.
   */
  async send(url: string, request: BunFetchRequestInit, answerMs: number): Promise<AwsResponse> {
    if (new URL(url).protocol === "https:")
      this.#cas ??= [
        ...new Set([...this.#privateCas, ...getCACertificates("system"), ...getCACertificates()]),
      ];
    using limit = new TimeLimit(answerMs);
    const { signal } = limit;
    if (request.body instanceof Uint8Array) limit.allowFor(request.body.length);
    let answer: AwsResponse;
    try {
      const tls = this.#cas && { tls: { ca: this.#cas } };
      const response = await fetch(url, { ...request, ...tls, signal, redirect: "manual", timeout: false });
      limit.allowFor(Number(response.headers.get("content-length") ?? unknownBytes));
      answer = { status: response.status, headers: response.headers, body: await response.bytes() };
    } catch (error) {
      throw signal.aborted
        ? new AwsFailure("", `no answer in ${Math.round(limit.ms / 1000)} s`, true)
        : connectionFailure(error);
    }
    if (answer.status >= 300) throw failureIn(answer);
    return answer;
  }
}

/** Returns the certificates of a PEM file. Throws a KvraftError (CONFIG). */
export function readCas(path: string): string[] {
  try {
    const found = readFileSync(path, "utf8").match(
      /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g,
    );
    if (found === null) throw new Error("it has no certificate");
    return found.map((text) => new X509Certificate(text).toString());
  } catch (error) {
    const text = `Cannot use "${path}" as the CA of the S3 server: ${messageOf(error)}; name a file with PEM certificates`;
    throw new KvraftError("CONFIG", text);
  }
}

function connectionFailure(error: unknown): AwsFailure {
  const code = codeOf(error) ?? "";
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID")
    return new AwsFailure(
      code,
      "its certificate is for another host",
      false,
      "check the endpoint and addressing_style",
    );
  if (/SELF_SIGNED|^UNABLE_TO_|^CERT_SIGNATURE/.test(code)) {
    const wayOut = "name the file of its CA by backup.ca, --s3-ca or AWS_CA_BUNDLE";
    return new AwsFailure(code, "its certificate is not signed by a trusted CA", false, wayOut);
  }
  if (/^CERT_|^INVALID_PURPOSE/.test(code))
    return new AwsFailure(code, `its certificate ${certificateProblemOf(error)}`, false, "");
  const text = messageOf(error)
    .replace(`${code}: `, "")
    .replace(/ For more information.*/, "");
  return new AwsFailure(
    code,
    text,
    true,
    "check the endpoint with its http or https, the network and any proxy",
  );
}

function failureIn(answer: AwsResponse): AwsFailure {
  const { status, headers } = answer;
  const document = xmlOf(answer);
  const error = childOf(childOf(document, "ErrorResponse") ?? document, "Error");
  const code = elementText(error, "Code") ?? `HTTP ${status}`;
  const isPassing = passingStatuses.includes(status) || passingCodes.includes(code);
  const failure = new AwsFailure(code, elementText(error, "Message") ?? "", isPassing);
  failure.region = headers.get("x-amz-bucket-region") ?? elementText(error, "Region");
  return failure;
}

/** Returns the root element, which must be `name`. S3 may send an error after the status 200. */
export function rootOf(answer: AwsResponse, name: string): unknown {
  const document = xmlOf(answer);
  if (childOf(document, "Error") !== undefined) throw failureIn(answer);
  const root = childOf(document, name);
  if (root !== undefined) return root;
  // What is no XML may have been cut off.
  throw new AwsFailure("", `the answer is no ${name}`, document === undefined);
}

function xmlOf({ body }: AwsResponse): unknown {
  // S3 sends blanks while it works, and lists keys with control characters. XML 1.0 allows neither.
  const text = fromUtf8(body)
    .trim()
    .replaceAll(/&#(x0*1?[\da-f]|0*([12]?\d|3[01]));/gi, "\ufffd");
  return orUndefined(() => Bun.XML.parse(text));
}

export function childOf(element: unknown, name: string): unknown {
  return (element as Record<string, unknown> | null | undefined)?.[name];
}

export function elementText(element: unknown, name: string): string | undefined {
  const child = childOf(element, name);
  const text = childOf(child, "#text") ?? child;
  return typeof text === "string" ? text : undefined;
}
