/** Where more revisions than this are made between two reads of a feed, a row of events lasts only a few ms anyway. */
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
