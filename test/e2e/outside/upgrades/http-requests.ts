import type { Prng } from "../../../../src/env/prng.ts";

export interface DrawnRequest {
  readonly method: string;
  /** The word LEASE stands for the id of a lease, which each cluster draws for itself. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string;
}

/** What the earlier answers have shown. */
export interface Known {
  revision: number;
  /** The last ETag of each path. */
  readonly tags: Map<string, string>;
}

/** Some keys are the direct successors of others, and some are no UTF-8. */
const keys = ["", "a", "a%00", "a/1", "a/1/x", "a/2", "a/%C3%A9", "a/%FF%00", "a0", "b", "b/%22%5C", "%FE"];
const bounds = ["", "a", "a/", "a/1", "a0", "b", "many/", "many/0700", "%FF"];

const smallValues = [
  "",
  "7",
  "plain text",
  '"quoted" \\ \n\t\u0001\u007f',
  "\ufeffé 漢 😀 \u2028 \u0085 \ufffd",
  new Uint8Array([0, 0xff, 0xc3]),
  new Uint8Array([0xed, 0xa0, 0x80]),
];
/** These make pages of several pieces, and pages that end at the limit of their size. */
const largeValues = [
  "v".repeat(20_000),
  new Uint8Array(150_000),
  `x${"😀\u2029".repeat(60_000)}`,
  new Uint8Array(600_000).fill(0xff),
];

export function drawRequest(prng: Prng, known: Known): DrawnRequest {
  const sometimes = (oneIn: number, text: () => string): string[] => (prng.chance(1, oneIn) ? [text()] : []);
  const query = (...parts: string[][]): string =>
    parts.flat().length > 0 ? `?${parts.flat().join("&")}` : "";
  const revision = (): number => prng.pick([prng.int(1, known.revision), known.revision, known.revision + 1]);
  const ofRead = (): string[] => [
    ...sometimes(4, () => `revision=${revision()}`),
    ...sometimes(5, () => "stale=1"),
  ];
  const key = prng.pick(keys);
  const isHex = prng.chance(1, 8);
  const path = `/v1/kv/${isHex ? Buffer.from(unescape(key), "latin1").toHex() : key}`;
  const encoding = isHex ? ["encoding=hex"] : [];
  const tag = known.tags.get(path) ?? '"1"';
  const tags = (): string => prng.pick(["*", tag, tag, `W/${tag}`, `"1", ${tag}, "99999"`, '"other"', "?"]);
  const headers = {
    ...(prng.chance(1, 5) && { "If-Match": tags() }),
    ...(prng.chance(1, 5) && { "If-None-Match": tags() }),
  };
  const get = (): DrawnRequest => ({
    method: prng.chance(1, 8) ? "HEAD" : "GET",
    path: path + query(encoding, ofRead()),
    headers,
  });
  const put = (): DrawnRequest => {
    const ttl = sometimes(4, () => `ttl=${prng.pick(["2h", "30h", "keep", "1"])}`);
    const lease = sometimes(4, () => `lease=${prng.pick(["LEASE", "LEASE", "keep", "00000000000000ff"])}`);
    const body = prng.pick(prng.chance(1, 10) ? largeValues : smallValues);
    return { method: "PUT", path: path + query(encoding, ttl, lease), headers, body };
  };
  const list = (): DrawnRequest => {
    const range = ["prefix", "start", "end", "after"].flatMap((name) =>
      sometimes(name === "prefix" ? 2 : 5, () => `${name}=${prng.pick(bounds)}`),
    );
    const form = [
      ...sometimes(2, () => `limit=${prng.pick([1, 2, 5, 500, 10_000])}`),
      ...sometimes(3, () => "reverse=1"),
      ...sometimes(5, () => "keys=1"),
      ...sometimes(5, () => prng.pick(["separator=/", "separators=/0"])),
      ...sometimes(10, () => "count=1"),
    ];
    return { method: "GET", path: `/v1/kv${query(range, form, ofRead())}` };
  };
  const transaction = (): DrawnRequest => {
    const keyHex = Buffer.from(unescape(key), "latin1").toHex();
    const operations = [
      { type: "get", keyHex },
      { type: "put", keyHex, value: "1" },
      { type: "increment", keyHex },
      { type: "delete", keyHex },
      { type: "list", prefix: prng.pick(["a", "many/"]) },
    ];
    const branch = (): object[] => Array.from({ length: prng.int(0, 3) }, () => prng.pick(operations));
    const conditions = [{ type: prng.pick(["exists", "missing"]), keyHex }];
    // biome-ignore lint/suspicious/noThenProperty: The API names this field.
    const body = JSON.stringify({ if: conditions, then: branch(), else: branch() });
    return { method: "POST", path: "/v1/txn", body };
  };
  const remove = (): DrawnRequest => ({ method: "DELETE", path: path + query(encoding), headers });
  const history = (): DrawnRequest => ({
    method: "GET",
    path: `/v1/history/${key}${query([`limit=${prng.int(1, 9)}`], ofRead())}`,
  });
  const wrong = (): DrawnRequest =>
    prng.pick([
      { method: "POST", path },
      { method: "PUT", path: "/v1/kv" },
      { method: "GET", path: "/v1/txn" },
      { method: "GET", path: "/v1/kvx" },
      { method: "GET", path: `${path}%zz` },
      { method: "GET", path: `${path}?revison=1` },
      { method: "GET", path: `${path}?stale=1&&stale=0` },
      { method: "GET", path: "/v1/kv", headers: { "If-Match": tag } },
      { method: "GET", path, headers: { Origin: "http://other.example" } },
      { method: "GET", path, headers: { Host: "other.example" } },
      { method: "PUT", path, headers: { "Content-Encoding": "gzip" }, body: "x" },
    ]);
  return prng.pick([get, get, get, put, put, put, list, list, transaction, remove, history, wrong])();
}
