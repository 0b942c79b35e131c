import type { ExaminationProgress } from "../../lib/examination.ts";
import { roundedAge } from "../../lib/text.ts";
import type { Output } from "../context.ts";

/** The shortest time between two updates of the progress line. */
const redrawMs = 100;
const tickMs = 1_000;

/**
 * A line that shows the progress of a long task. Each update replaces the text of the line. Nothing is written when the
 * output is not a terminal, or when the terminal does not support control sequences.
 */
export class ProgressLine {
  readonly #output: Output;
  #isShown = false;
  #nextMs = 0;

  constructor(output: Output) {
    this.#output = output.plain ?? output;
  }

  /** Redraws the progress line with the result of `text()`. Does nothing within `redrawMs` of the previous redraw. */
  show(text: () => string): void {
    const nowMs = performance.now();
    const { isTerminal, isDumb } = this.#output;
    if (!isTerminal || isDumb || nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + redrawMs;
    this.#isShown = true;
    this.#output.write(`\r\x1b[K${text()}`);
  }

  /** Erases the line, so that the next output starts at the left. */
  clear(): void {
    if (this.#isShown) this.#output.write("\r\x1b[K");
    this.#isShown = false;
  }
}

/** Shows `text()` and the elapsed time each second, until it is disposed. It suits work that can go on without a result. */
export function showElapsed(output: Output, text: () => string): Disposable {
  const line = new ProgressLine(output);
  const startMs = performance.now();
  const timer = setInterval(
    () => line.show(() => `${text()}, ${roundedAge(performance.now() - startMs)}`),
    tickMs,
  );
  return {
    [Symbol.dispose]() {
      clearInterval(timer);
      line.clear();
    },
  };
}

/** Returns a text like "41%". */
export function percentOf({ done, total }: ExaminationProgress): string {
  return `${total === 0 ? 100 : Math.floor((100 * done) / total)}%`;
}
