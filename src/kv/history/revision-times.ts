/** How many recent revisions keep their exact time. At a write rate that exceeds this, the history is exact to a few ms. */
const revisionsMax = 32_768;

/** The wall times of the last revisions. The history knows them only to a second. */
export class RevisionTimes {
  readonly #revisions = new Float64Array(revisionsMax);
  readonly #times = new Float64Array(revisionsMax);

  set(revision: number, wallMs: number): void {
    this.#revisions[revision % revisionsMax] = revision;
    this.#times[revision % revisionsMax] = wallMs;
  }

  get(revision: number): number | undefined {
    const at = revision % revisionsMax;
    return this.#revisions[at] === revision ? this.#times[at] : undefined;
  }
}
