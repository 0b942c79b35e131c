/**
 * Writes metrics in Prometheus' text format 0.0.4 or in OpenMetrics 1.0.
 *
 *     text    = family*, ["# EOF\n" in OpenMetrics]
 *     family  = "# HELP " name " " help "\n", "# TYPE " name " " type "\n", sample*
 *     sample  = name [suffix] ["{" label "=\"" value "\"" ("," ...)* "}"] " " number "\n"
 *
 * The samples of a counter end in `_total`. In OpenMetrics the name of the family does not. Example of a sample:
 * `kvraft_stalls_total{part="log"} 2`.
 */
import { bucketBoundsMs, type Histogram } from "../../lib/histogram.ts";

export type Labels = Readonly<Record<string, string>>;
/** One value without labels, or values with their labels. An unknown value has no sample. */
type Samples<Value> = Value | undefined | (readonly [Labels, Value | undefined])[];

const prefix = "kvraft_";
const bucketLabels = [
  ...bucketBoundsMs.map((ms) => (ms % 1000 === 0 ? (ms / 1000).toFixed(1) : String(ms / 1000))),
  "+Inf",
].map((bound) => `le="${bound}"`);

export class Exposition {
  readonly #isOpenMetrics: boolean;
  #text = "";

  /** `accept` is the request's header Accept. It chooses the format. */
  constructor(accept = "") {
    const quality = qualityOf(accept, "application/openmetrics-text");
    this.#isOpenMetrics = quality > 0 && quality >= qualityOf(accept, "text/plain");
  }

  get contentType(): string {
    const type = this.#isOpenMetrics
      ? "application/openmetrics-text; version=1.0.0"
      : "text/plain; version=0.0.4";
    return `${type}; charset=utf-8`;
  }

  get body(): string {
    return this.#isOpenMetrics ? `${this.#text}# EOF\n` : this.#text;
  }

  /** In all methods, `name` lacks the prefix `kvraft_`, and `help` has no quote, backslash or line feed. */
  gauge(name: string, help: string, samples: Samples<number>): void {
    this.#family(name, help, "gauge");
    for (const [labels, value] of listOf(samples)) this.#sample(name, labels, value);
  }

  /** `name` ends in `_total`. */
  counter(name: `${string}_total`, help: string, samples: Samples<number>): void {
    this.#family(this.#isOpenMetrics ? name.slice(0, -"_total".length) : name, help, "counter");
    for (const [labels, value] of listOf(samples)) this.#sample(name, labels, value);
  }

  histogram(name: `${string}_seconds`, help: string, samples: Samples<Histogram>): void {
    this.#family(name, help, "histogram");
    for (const [labels, { counts, count, sumMs }] of listOf(samples)) {
      const start = `${prefix}${name}_bucket{${labels}${labels === "" ? "" : ","}`;
      let sum = 0;
      for (let bucket = 0; bucket < counts.length; bucket++) {
        sum += counts[bucket]!;
        this.#text += `${start}${bucketLabels[bucket]}} ${sum}\n`;
      }
      this.#sample(`${name}_sum`, labels, sumMs / 1000);
      this.#sample(`${name}_count`, labels, count);
    }
  }

  #family(name: string, help: string, type: string): void {
    this.#text += `# HELP ${prefix}${name} ${help}\n# TYPE ${prefix}${name} ${type}\n`;
  }

  #sample(name: string, labels: string, value: number): void {
    this.#text += `${prefix}${name}${labels === "" ? "" : `{${labels}}`} ${value}\n`;
  }
}

/** Returns one sample for each entry of `values`. The key of the entry becomes the value of the label. */
export function by<Value>(
  label: string,
  values: Readonly<Record<string, Value | undefined>>,
): Samples<Value> {
  return Object.entries(values).map(([key, value]) => [{ [label]: key }, value]);
}

function listOf<Value extends number | Histogram>(samples: Samples<Value>): (readonly [string, Value])[] {
  if (!Array.isArray(samples)) return samples === undefined ? [] : [["", samples]];
  return samples.flatMap(([labels, value]) =>
    value === undefined ? [] : [[textOf(labels), value] as const],
  );
}

function textOf(labels: Labels): string {
  return Object.entries(labels)
    .map(([label, value]) => `${label}="${value.replaceAll(/["\\]/g, "\\$&").replaceAll("\n", "\\n")}"`)
    .join(",");
}

/** Returns how much the header Accept wants a media type, from 0 to 1. Wildcards do not count. */
function qualityOf(accept: string, wanted: string): number {
  let best = 0;
  for (const range of accept.toLowerCase().split(",")) {
    const [type, ...parameters] = range.split(";").map((part) => part.trim());
    const quality = Number(parameters.find((part) => part.startsWith("q="))?.slice(2) ?? 1);
    if (type === wanted && quality > best) best = quality;
  }
  return best;
}
