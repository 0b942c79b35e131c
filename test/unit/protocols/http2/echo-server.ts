import { ByteWriter } from "../../../../src/lib/codec.ts";
import { encodeHeaders } from "../../../../src/protocols/http2/hpack.ts";
import { Http2Session } from "../../../../src/protocols/http2/session.ts";
import { parseFrames } from "../../../support/http2-frames.ts";

/** A session that sends each request's body back. */
export class EchoServer {
  requests = [];
  openCount = 0;
  nowMs = 0;
  session;

  constructor(hasOutput = () => {}) {
    const opened = (stream, headers) => {
      this.requests.push({ stream, headers });
      this.openCount++;
      stream.respond(encodeHeaders({ ":status": 200 }));
      return {
        data: (bytes) => stream.write(bytes),
        ended: () => stream.end(encodeHeaders({ "x-echo": headers.get("x-echo") ?? "" })),
        sent() {},
        closed: () => this.openCount--,
      };
    };
    this.session = new Http2Session({ opened, hasOutput });
  }

  receive(bytes) {
    for (let at = 0; at < bytes.length;) at += this.session.receive(bytes.subarray(at), this.nowMs);
  }

  produce(bytesMax = Number.POSITIVE_INFINITY) {
    const output = new ByteWriter();
    this.session.produce(output, bytesMax);
    return Buffer.from(output.view());
  }

  /** Returns the frames that follow these. */
  exchange(...frames) {
    this.receive(Buffer.concat(frames.flat()));
    return parseFrames(this.produce());
  }
}
