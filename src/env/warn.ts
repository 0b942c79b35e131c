/** Prints a warning of the library to stderr. A program can handle or silence it as it does the runtime's own. */
export function warn(code: string, text: string): void {
  process.emitWarning(text, { type: "KvraftWarning", code });
}
