/** Raw frames of HTTP/2 (RFC 9113), written without the code under test. */
export const [DATA, HEADERS, PRIORITY, RESET, SETTINGS, PUSH, PING, GOAWAY, WINDOW, CONTINUATION] =
  Array(10).keys();

export function frame(type, flags, stream, payload = Buffer.of()) {
  const head = Buffer.of(0, 0, 0, type, flags, 0, 0, 0, 0);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

export const u32 = (number) => Buffer.of(number >>> 24, number >>> 16, number >>> 8, number);
export const setting = (id, value) => frame(SETTINGS, 0, 0, Buffer.of(0, id, ...u32(value)));
export const credit = (stream, bytes) => frame(WINDOW, 0, stream, u32(bytes));
export const greeting = Buffer.concat([
  Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  frame(SETTINGS, 0, 0),
]);

/** The header block of a gRPC call. Each name and value has less than 127 bytes. */
export function requestBlock(path, more = {}) {
  const text = (value) => Buffer.of(value.length, ...Buffer.from(value));
  const headers = {
    ":method": "POST",
    ":scheme": "http",
    ":authority": "a",
    ":path": path,
    "content-type": "application/grpc",
    ...more,
  };
  return Buffer.concat(Object.entries(headers).flatMap((pair) => [Buffer.of(0), ...pair.map(text)]));
}

/** A message of gRPC. */
export function framed(message, flag = 0, length = message.length) {
  return Buffer.concat([Buffer.of(flag), u32(length), message]);
}

/** Returns the complete frames. */
export function parseFrames(bytes) {
  const frames = [];
  for (let at = 0; at + 9 <= bytes.length;) {
    const end = at + 9 + bytes.readUIntBE(at, 3);
    if (end > bytes.length) break;
    frames.push({
      type: bytes[at + 3],
      flags: bytes[at + 4],
      stream: bytes.readUInt32BE(at + 5),
      payload: bytes.subarray(at + 9, end),
    });
    at = end;
  }
  return frames;
}

export const dataOf = (frames, id) =>
  Buffer.concat(
    frames.filter(({ type, stream }) => type === DATA && stream === id).map(({ payload }) => payload),
  );
