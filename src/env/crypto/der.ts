/** Reads DER that the runtime has accepted, for the fields that it does not tell. */

export interface DerValue {
  readonly tag: number;
  readonly content: Buffer;
  /** The tag, the length and the content. */
  readonly encoded: Buffer;
}

export function signedFieldsOf(der: Buffer): DerValue[] {
  return valuesIn(valuesIn(valuesIn(der)[0]!.content)[0]!.content);
}

export function valuesIn(der: Buffer): DerValue[] {
  const values: DerValue[] = [];
  for (let at = 0; at < der.length;) {
    const first = der[at + 1]!;
    const lengthBytes = first < 0x80 ? 0 : first - 0x80;
    const start = at + 2 + lengthBytes;
    const end = start + (lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes));
    values.push({ tag: der[at]!, content: der.subarray(start, end), encoded: der.subarray(at, end) });
    at = end;
  }
  return values;
}
