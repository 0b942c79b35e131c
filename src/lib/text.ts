/** Puts text of users into messages and printed commands. */

/** Returns the first `lengthMax` UTF-16 units of a text, or one less if the cut would split a character. */
export function startOfText(text: string, lengthMax: number): string {
  return text.slice(0, (text.codePointAt(lengthMax - 1) ?? 0) > 0xffff ? lengthMax - 1 : lengthMax);
}

/** Returns the first `bytesMax` bytes, or up to three less if the cut would split a character of UTF-8. */
export function startOfBytes(bytes: Uint8Array, bytesMax: number): Uint8Array {
  let end = bytesMax;
  while (end > Math.max(0, bytesMax - 3) && (bytes[end] ?? 0) >> 6 === 2) end--;
  return bytes.subarray(0, (bytes[end] ?? 0) >= 0xc0 ? end : bytesMax);
}

/** Cuts a long text, and marks the cut. */
export function abridged(text: string, lengthMax = 60): string {
  return text.length > lengthMax ? `${startOfText(text, lengthMax)}…` : text;
}

/** Control characters other than tab and line feed, and characters that turn the direction of the text after them. */
const terminalControls = /[^\P{Cc}\t\n]|[\u202a-\u202e\u2066-\u2069]/gu;

/** Writes the characters that could control a terminal as escapes of JSON. */
export function withoutControls(text: string): string {
  return text.replace(terminalControls, jsonEscapeOf);
}

export function jsonEscapeOf(codeUnit: string): string {
  return `\\u${codeUnit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** Returns a word of a POSIX shell that stands for exactly this text. */
export function shellWord(text: string): string {
  return /^[\p{L}\p{N}_@%+:,./-]+$/u.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** The same for a path, which no command may take for a flag. */
export function shellPath(path: string): string {
  return shellWord(path.replace(/^-/, "./-"));
}

/** Leaves out the middle of a message that quotes a huge input. Its end has the advice. */
export function briefly(problem: string): string {
  if (problem.length <= 5000) return problem;
  return `${startOfText(problem, 1000)}…${problem.slice(startOfText(problem, problem.length - 300).length)}`;
}

/** Formats a number of bytes for people, like 1.5MiB, with one digit after the point. */
export function roundedSize(bytes: number): string {
  const power = [3, 2, 1].find((each) => bytes >= 1024 ** each);
  return power === undefined ? `${bytes}B` : `${(bytes / 1024 ** power).toFixed(1)}${" KMG"[power]}iB`;
}

/** Formats an age for people, in its largest fitting unit: 40s, 12m, 5h, 3d. */
export function roundedAge(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 120) return `${seconds}s`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)}m`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)}h` : `${Math.floor(seconds / 86_400)}d`;
}

/** Formats the lag of a standby. It rounds up, because a lag is a bound. */
export function lagText(ms: number): string {
  return ms < 10_000 ? `${(Math.ceil(ms / 100) / 10).toFixed(1)}s` : roundedAge(ms + 999);
}

/**
 * Whether `text` looks like a secret and not like a file path: it is PEM or a URL with a login, or has many hexadecimal or
 * base64 digits. An operator may by mistake give the secret instead of the path of its file. Messages must not print it.
 */
export function looksLikeKey(text: string): boolean {
  return /-----|\n|:\/\/.*@|^[\da-f]{32,}$|^(?!\/[a-z]+\/)[a-z\d+/]{43,}=*$/i.test(text);
}

export function plural(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? "" : "s"}`;
}

/** Hides the password of each URL in a message. Users put a URL in place of an address or a file, and errors quote it. */
export function withoutPasswords(text: string): string {
  // A message may have cut the URL off before its "@", so a password is whatever is no port.
  return text.replaceAll(/(kvrafts?:\/\/[^\s:@/,["]*:)(?!(?:\d{1,5}|PORT)(?![\w%@]))[^\s@"]+/gi, "$1...");
}
