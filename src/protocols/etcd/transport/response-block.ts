import type { Bytes } from "../../../lib/bytes.ts";
import { ByteWriter } from "../../../lib/codec.ts";
import { type HttpResponse, safeHeaders } from "../../http1/response.ts";
import { encodeHeaders, writeHeaderFields } from "../../http2/hpack.ts";

const safeFields = Object.entries(safeHeaders).map(([name, value]) => ({
  name,
  bytes: encodeHeaders({ [name]: value }),
}));
const output = new ByteWriter();
let lastDate = { second: Number.NaN, bytes: encodeHeaders({}) };

/** Returns the headers that `responseHead` gives HTTP/1.1. `length` is undefined for a streamed body. */
export function responseBlockOf(
  { status, headers }: HttpResponse,
  length: number | undefined,
  nowMs: number,
): Bytes {
  const second = Math.floor(nowMs / 1000);
  if (second !== lastDate.second)
    lastDate = { second, bytes: encodeHeaders({ date: new Date(nowMs).toUTCString() }) };
  output.clear();
  writeHeaderFields(output, { ":status": status });
  output.raw(lastDate.bytes);
  writeHeaderFields(output, headers);
  for (const { name, bytes } of safeFields) if (headers[name] === undefined) output.raw(bytes);
  if (length !== undefined && status !== 304) writeHeaderFields(output, { "content-length": length });
  return output.copy();
}
