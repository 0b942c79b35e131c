/** The second script of the console. It is large, so `keys/load-editor.ts` loads it only when the user edits a value. */
export { CodeEditor } from "./code-editor.ts";
export { type Format, formatOf, problemOf } from "./formats.ts";
