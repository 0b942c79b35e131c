import type { Key } from "node:readline";

/** Searches the prompt's history after Ctrl-R. Typing narrows the search, and another Ctrl-R finds an older match. */
export class HistorySearch {
  /** The line that was being typed when the search began. */
  readonly typed: string;
  readonly #lines: readonly string[];
  #text = "";
  #at = -1;
  #isFound = true;

  /** `history` lists the lines entered earlier, newest first. */
  constructor(history: readonly string[], typed: string) {
    this.#lines = [...new Set(history)];
    this.typed = typed;
  }

  /** The line that matches the search. Empty if there is none, so that Enter cannot run an unrelated line. */
  get line(): string {
    return this.#isFound ? (this.#lines[this.#at] ?? this.typed) : "";
  }

  get prompt(): string {
    return `(${this.#isFound ? "search" : "not found"} '${this.#text}') ${this.line}`;
  }

  /** Handles a keystroke. Returns false if it ends the search, as Enter and the arrow keys do. */
  press(text: string | undefined, { name, ctrl }: Key): boolean {
    if (ctrl && name === "r") this.#at = Math.max(this.#at, this.#find(this.#at + 1));
    else if (name === "backspace") this.#change([...this.#text].slice(0, -1).join(""), 0);
    else if (text !== undefined && !/\p{Cc}/u.test(text)) this.#change(this.#text + text, this.#at);
    else return false;
    return true;
  }

  #change(text: string, from: number): void {
    this.#text = text;
    this.#at = this.#find(from);
    this.#isFound = this.#at >= 0;
  }

  #find(from: number): number {
    return this.#lines.findIndex((line, at) => at >= from && line.includes(this.#text));
  }
}
