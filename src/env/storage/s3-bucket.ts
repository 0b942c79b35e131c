import { AwsV4Signer } from "aws4fetch";
import { isRegion } from "../../address/s3-address.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { backoffMs } from "../tasks/backoff.ts";
import { AwsFailure, AwsHttp, type AwsResponse } from "./aws-http.ts";
import { bucketUrlOf, type S3Access } from "./s3-access.ts";
import { S3Credentials } from "./s3-credentials.ts";

export interface S3Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Bytes;
  /** How much longer than usual the server may work on it. */
  readonly workMs?: number;
}

/** The time for an answer, beside that of the bytes. It triples with each attempt, so that a slow store gets enough. */
const [answerMsMin, answerMsMax] = [5_000, 90_000];
const signOfLifeMs = 10_000;
/** No attempt begins later than this after the first one. */
const retryMsMax = 120_000;
const [pauseMsMin, pauseMsMax] = [200, 10_000];

const credentialsAdvice = "check the credentials";
const advice: ReadonlyMap<string, string> = new Map([
  ["AccessDenied", "the credentials need the rights to list, read, write and delete there"],
  ["InvalidAccessKeyId", credentialsAdvice],
  ["SignatureDoesNotMatch", credentialsAdvice],
  ["ExpiredToken", credentialsAdvice],
  ["InvalidToken", credentialsAdvice],
  ["InvalidObjectState", "it lies in cold storage: bring it back with the tools of the storage service"],
  ["NoSuchBucket", "make the bucket first"],
  ["RequestTimeTooSkewed", "check the clock of this machine"],
]);

/** Signs the requests to one bucket, and repeats those that fail for a passing reason. */
export class S3Bucket {
  readonly name: string;
  readonly #http: AwsHttp;
  readonly #credentials: S3Credentials;
  readonly #attempting: () => void;
  #access: S3Access;

  /** `attempting` is called before and during each attempt, as a sign of life. */
  constructor(name: string, access: S3Access, attempting: () => void) {
    this.name = name;
    this.#access = access;
    this.#http = new AwsHttp(access.ca);
    this.#credentials = new S3Credentials(access.source, this.#http);
    this.#attempting = attempting;
  }

  /**
   * Sends a request with retries, and returns what `read` makes of the response. `read` may throw an AwsFailure to retry.
   */
  async ask<T>(request: S3Request, read: (answer: AwsResponse) => T): Promise<T> {
    const deadlineMs = performance.now() + retryMsMax;
    for (let attempt = 1; ; attempt++) {
      this.#attempting();
      const answerMs = Math.min(answerMsMax, answerMsMin * 3 ** (attempt - 1)) + (request.workMs ?? 0);
      try {
        using _ = setInterval(this.#attempting, signOfLifeMs);
        return read(await this.#send(request, answerMs));
      } catch (error) {
        const isLast = attempt >= this.#access.attemptsMax || performance.now() > deadlineMs;
        if (isLast || !(error instanceof AwsFailure) || !(this.#learnFrom(error) || error.isPassing))
          throw error;
      }
      await Bun.sleep(backoffMs(pauseMsMin, pauseMsMax, attempt - 1) * (1 - Math.random() / 2));
    }
  }

  /** Returns the server, the cause and the remedy, for an error message. */
  explain(error: unknown): string {
    const { code, message, isPassing, wayOut, region } =
      error instanceof AwsFailure ? error : new AwsFailure("", messageOf(error));
    const cause = this.#credentials
      .withoutSecrets([code, message].filter(Boolean).join(": "))
      .replace(/\.$/, "");
    const named = region && isRegion(region) ? ` (the bucket is in ${region})` : "";
    const otherwise = isPassing
      ? "try again later, or check the S3 server"
      : `check the endpoint, the region${named} and the S3 server`;
    const parts = [abridged(cause, 300).replace(/\p{Cc}/gu, " "), wayOut ?? advice.get(code) ?? otherwise];
    return `at ${this.#access.endpoint ?? "AWS"}: ${parts.filter(Boolean).join("; ")}`;
  }

  /** Reacts to expired credentials or a wrong region. Returns whether that changes the next attempt. */
  #learnFrom({ code, region }: AwsFailure): boolean {
    if (code === "ExpiredToken") return this.#credentials.forget();
    if (region === undefined || region === this.#access.region || !isRegion(region)) return false;
    this.#access = { ...this.#access, region };
    return true;
  }

  async #send(
    { method, key, query = {}, headers = {}, body }: S3Request,
    answerMs: number,
  ): Promise<AwsResponse> {
    const search = Object.entries(query)
      .map((pair) => pair.map(encoded).join("="))
      .join("&");
    const url =
      bucketUrlOf(this.#access, this.name) + key.split("/").map(encoded).join("/") + (search && `?${search}`);
    const { range, ...signedHeaders } = headers;
    const signed = await new AwsV4Signer({
      ...(await this.#credentials.keys()),
      service: "s3",
      region: this.#access.region,
      method,
      url,
      // Signature Version 4 demands that Content-Type is signed, which aws4fetch otherwise leaves out.
      allHeaders: true,
      headers: {
        ...signedHeaders,
        "x-amz-content-sha256": Bun.CryptoHasher.hash("sha256", body ?? "", "hex"),
        // Object Lock demands a checksum, and many stores know none of the newer ones.
        ...(body && { "content-md5": Bun.CryptoHasher.hash("md5", body, "base64") }),
      },
    }).sign();
    // Proxies change these headers, so they are not signed. Ranges count the stored bytes.
    if (range !== undefined) signed.headers.set("range", range);
    signed.headers.set("accept-encoding", "identity");
    return this.#http.send(
      url,
      { method, headers: signed.headers, ...(body && { body: body as Uint8Array<ArrayBuffer> }) },
      answerMs,
    );
  }
}

/** Signature Version 4 leaves only the unreserved characters of RFC 3986 as they are. */
function encoded(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}
