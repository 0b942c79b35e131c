/** Returns the code of a system error, such as ENOENT, or undefined when the error has no code. */
export function codeOf(error: unknown): string | undefined {
  if (typeof error !== "object" || error === null || !("code" in error)) return undefined;
  return typeof error.code === "string" ? error.code : undefined;
}

/** Returns the reason for the end of a connection, for messages. `error` is undefined after an orderly end. */
export function whyClosed(error: Error | undefined): string {
  if (error === undefined) return "the connection is closed";
  const code = codeOf(error);
  return code === "ECONNRESET" ? "the other side reset the connection" : (code ?? error.message);
}
