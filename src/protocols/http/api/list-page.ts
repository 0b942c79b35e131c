import type { HeaderFields, HttpResponse } from "../../http1/response.ts";
import { httpListBytesMax, listRowsDefault } from "../api-limits.ts";
import { largeJsonResponse } from "./large-json.ts";
import type { ApiCall } from "./route.ts";

/** About how many bytes of memory a row takes besides its key and its value. */
const rowBytes = 100;

/**
 * Collects one page of a list response, up to a row limit and a size limit. The memory of the collected rows counts toward
 * the memory limit of the HTTP connections.
 */
export class ListPage<Row> {
  readonly rows: Row[] = [];
  readonly rowsMax: number;
  /** Whether there are more rows than fit into this page. */
  more = false;
  readonly #call: ApiCall;
  #bytes = 0;

  constructor(call: ApiCall) {
    this.#call = call;
    this.rowsMax = call.given.limit ?? listRowsDefault;
  }

  /** Adds a row whose keys and values have `bytes` bytes. Returns false, and adds nothing, when the page is full. */
  add(row: Row, bytes: number): boolean {
    this.more ||= this.rows.length === this.rowsMax || this.#bytes >= httpListBytesMax;
    if (this.more) return false;
    this.rows.push(row);
    this.#bytes += bytes;
    this.#call.exchange.hold(this.#bytes + this.rows.length * rowBytes);
    return true;
  }

  /** Returns the page's JSON response: the object that `fields` returns, plus the field `more`. */
  response(fields: () => object, headers: HeaderFields = {}): Promise<HttpResponse> {
    return largeJsonResponse(this.#call, () => ({ ...fields(), more: this.more }), headers);
  }
}
