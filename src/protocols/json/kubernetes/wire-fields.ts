/** One field of a protobuf message, read without a schema. */
export type WireField = readonly [number: number, value: bigint | Uint8Array];

const wireType = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 };

/**
 * Splits a message into at most `countMax` fields. If the bytes are malformed or cut off, `isWhole` is false, and the
 * fields are those that came before. Most attempts are guesses, so this does not throw as protobuf's libraries do.
 */
export function wireFieldsOf(bytes: Uint8Array, countMax: number): { fields: WireField[]; isWhole: boolean } {
  const fields: WireField[] = [];
  let at = 0;
  const varint = (): bigint | undefined => {
    let value = 0n;
    for (let shift = 0n; shift < 70n && at < bytes.length; shift += 7n) {
      const byte = bytes[at++]!;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return undefined;
  };
  const take = (length: number): Uint8Array => {
    const start = at;
    at += length;
    return bytes.subarray(start, at);
  };
  const read = (type: number): WireField[1] | undefined => {
    if (type === wireType.fixed64 || type === wireType.fixed32)
      return take(type === wireType.fixed64 ? 8 : 4).reduceRight(
        (sum, byte) => (sum << 8n) | BigInt(byte),
        0n,
      );
    const value = type === wireType.varint || type === wireType.bytes ? varint() : undefined;
    if (value === undefined) return undefined;
    return type === wireType.varint ? BigInt.asIntN(64, value) : take(Number(value));
  };
  while (at < bytes.length && fields.length < countMax) {
    const tag = Number(varint() ?? 0);
    const value = tag >= 8 && tag < 2 ** 32 ? read(tag & 7) : undefined;
    if (value === undefined) return { fields, isWhole: false };
    fields.push([tag >>> 3, value]);
  }
  return { fields, isWhole: at === bytes.length };
}
