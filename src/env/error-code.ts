/** Returns the code of a system error, such as ENOENT, or undefined when the error has no code. */
export function codeOf(error: unknown): string | undefined {
  if (typeof error !== "object" || error === null || !("code" in error)) return undefined;
  return typeof error.code === "string" ? error.code : undefined;
}

/** Describes why a connection closed, for log and error messages. `error` is undefined after a clean close. */
export function whyClosed(error: Error | undefined): string {
  if (error === undefined) return "the connection is closed";
  const code = codeOf(error);
  return code === "ECONNRESET" ? "the other side reset the connection" : (code ?? error.message);
}

/** Whether the cause of `error` is a file system that is mounted read-only, or has become so after an error. */
export function isReadOnlyDisk(error: unknown): boolean {
  return codeOf(error) === "EROFS" || (error instanceof Error && isReadOnlyDisk(error.cause));
}

/** Whether the cause of `error` is that this process, or the whole system, may open no further file. */
export function lacksDescriptor(error: unknown): boolean {
  return error instanceof Error && ["EMFILE", "ENFILE"].includes(codeOf(error.cause) ?? "");
}
