/** `s3://BUCKET/KEY`. The key is taken as it is written, without percent-decoding, as the tools of AWS do. */
export interface S3Address {
  readonly bucket: string;
  readonly key: string;
}

/** Where an S3 server is, if that is not AWS or does not follow from the environment. */
export interface S3Service {
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  /** The path of a PEM file with further CAs to trust. */
  readonly ca?: string | undefined;
}

export const wantedS3Address =
  "s3://BUCKET/PATH, without credentials, and without empty parts, . or .. in the path";
export const wantedEndpoint = "a URL without credentials, such as https://s3.example.com";
export const wantedRegion = "the name of a region, such as eu-west-1";
export const wantedKmsKey = "the id, the ARN or the alias of a key, such as alias/backups";

/** Whether `text` begins like a URL, so that it must not be taken for the path of a file. */
export function hasScheme(text: string): boolean {
  return /^[a-z][a-z0-9+.-]+:\/\//i.test(text);
}

export function parseS3Address(text: string): S3Address | undefined {
  const [, bucket, key = ""] = /^s3:\/\/([a-z0-9][\w.-]{1,254})(?:\/([^\p{Cc}\\]*))?$/iu.exec(text) ?? [];
  // Refuse a key with an empty, `.` or `..` segment, because S3 clients and servers disagree about their meaning.
  return bucket === undefined || /(^|\/)(\/|\.\.?(\/|$))/.test(key) ? undefined : { bucket, key };
}

export function isEndpoint(text: string): boolean {
  return /^https?:\/\/[^\s@?#]+$/.test(text) && URL.canParse(text);
}

export function isRegion(text: string): boolean {
  return /^[a-z0-9][\w-]{0,62}$/i.test(text);
}

export function isKmsKey(text: string): boolean {
  return /^[\x21-\x7e]{1,2048}$/.test(text);
}

/** Returns an address for a message. One that may hold a secret is left out. */
export function shownAddress(text: string): string {
  return /[@?]/.test(text) ? "an address that may hold credentials" : JSON.stringify(text);
}
