/** An S3 server in memory, for faults and rules that SeaweedFS lacks. outside/s3.test.ts checks the signatures. */
export const xml = (document: object, init?: ResponseInit) => new Response(Bun.XML.stringify(document), init);
export const s3Error = (status: number, Code: string, more = {}) =>
  xml({ Error: { Code, Message: "no", ...more } }, { status });

type Fault = (request: Request, pass: () => Response) => Response | Promise<Response> | false;

export class MockStore {
  readonly objects = new Map<string, Uint8Array>();
  readonly uploads = new Map<string, Uint8Array[]>();
  readonly requests: { method: string; url: URL; headers: Headers }[] = [];
  readonly server: ReturnType<typeof Bun.serve>;
  /** May answer in place of the store. */
  fault: Fault | undefined;

  constructor(tls?: { cert: string; key: string }) {
    this.server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      idleTimeout: 0,
      ...(tls && { tls: { cert: Bun.file(tls.cert), key: Bun.file(tls.key) } }),
      fetch: async (request) => {
        const seen = { method: request.method, url: new URL(request.url), headers: request.headers };
        this.requests.push(seen);
        const body = await request.clone().bytes();
        const pass = () => this.#answer(seen, body);
        return this.fault?.(request, pass) || pass();
      },
    });
  }

  get url(): string {
    return this.server.url.origin;
  }

  /** The key and the token of each request. */
  get logins(): string[] {
    return this.requests.map(
      ({ headers }) =>
        `${/Credential=([^/]*)/.exec(headers.get("authorization")!)![1]} ${headers.get("x-amz-security-token")}`,
    );
  }

  [Symbol.dispose](): void {
    void this.server.stop(true);
  }

  #answer({ method, url, headers }: MockStore["requests"][number], body: Uint8Array): Response {
    const key = decodeURIComponent(url.pathname).replace(/^\/(bucket\/?)?/, "");
    const query = Object.fromEntries(url.searchParams);
    const md5 = Bun.CryptoHasher.hash("md5", body, "base64");
    if ((headers.get("content-md5") ?? md5) !== md5) return s3Error(400, "BadDigest");
    if (key === "") return this.#list(query);
    if ("uploads" in query) {
      const UploadId = crypto.randomUUID();
      this.uploads.set(UploadId, []);
      return xml({ InitiateMultipartUploadResult: { UploadId } });
    }
    if (headers.get("if-none-match") === "*" && this.objects.has(key))
      return s3Error(412, "PreconditionFailed");
    if ("uploadId" in query) return this.#upload(method, key, query, body);
    if (method === "PUT") this.objects.set(key, body);
    const object = this.objects.get(key);
    if (object === undefined) return s3Error(404, "NoSuchKey");
    if (method === "DELETE") this.objects.delete(key);
    if (method !== "GET") return new Response(method === "HEAD" ? object : null);
    const [from, to = Infinity] = headers.get("range")?.match(/\d+/g)?.map(Number) ?? [];
    if (from === undefined) return new Response(object);
    if (from >= object.length) return s3Error(416, "InvalidRange");
    const part = object.subarray(from, to + 1);
    const range = `bytes ${from}-${from + part.length - 1}/${object.length}`;
    return new Response(part, { status: 206, headers: { "content-range": range } });
  }

  #upload(
    method: string,
    key: string,
    { uploadId, partNumber }: Record<string, string>,
    body: Uint8Array,
  ): Response {
    const parts = this.uploads.get(uploadId);
    if (parts === undefined) return s3Error(404, "NoSuchUpload");
    if (method === "PUT") {
      parts[Number(partNumber) - 1] = body;
      return new Response(null, { headers: { etag: `"${partNumber}"` } });
    }
    this.uploads.delete(uploadId);
    if (method === "DELETE") return new Response(null, { status: 204 });
    this.objects.set(key, Buffer.concat(parts));
    return xml({ CompleteMultipartUploadResult: { Key: key } });
  }

  /** A page has two keys. */
  #list(query: Record<string, string>): Response {
    const { prefix = "", "continuation-token": after = query["start-after"] ?? "" } = query;
    const keys = [...this.objects.keys()]
      .filter((key) => key > after && key.startsWith(prefix) && !key.includes("/", prefix.length))
      .sort();
    const Contents = keys.slice(0, 2).map((Key) => ({ Key, Size: this.objects.get(Key)!.length }));
    const next = keys.length > 2 && { NextContinuationToken: keys[1] };
    return xml({ ListBucketResult: { Name: "bucket", IsTruncated: keys.length > 2, ...next, Contents } });
  }
}
