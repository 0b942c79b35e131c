export type EditorScript = typeof import("../editor/main.ts");

/** Loads the script of the editor, from the place and in the version of the running script. */
export function loadEditor(): Promise<EditorScript> {
  return import(import.meta.url.replace(/script\.js(?=\?|$)/, "editor.js")).catch(() => {
    throw new Error("The editor has not arrived from the server. Load the page again.");
  });
}
