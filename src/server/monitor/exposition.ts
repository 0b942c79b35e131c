/**
 * Writes metrics in Prometheus' text format 0.0.4 or in OpenMetrics 1.0.
 *
 *     text    = family*, ["# EOF\n" in OpenMetrics]
 *     family  = "# HELP " name " " help "\n", "# TYPE " name " " type "\n", sample*
 *     sample  = name [suffix] ["{" label "=\"" value "\"" ("," ...)* "}"] " " number "\n"
 *
 * A counter's name ends in `_total`. OpenMetrics omits that suffix in the HELP and TYPE lines. Example of a sample:
 * `kvraft_stalls_total{part="log"} 2`.
 */
import type { Histogram } from "../../lib/histogram.ts";

export type Labels = Readonly<Record<string, string>>;
/** A metric's data: one unlabeled value, or a list of [labels, value] pairs. Undefined values are left out of the output. */
type Samples<Value> = Value | undefined | (readonly [Labels, Value | undefined])[];

const ownPrefix = "kvraft_";

export class Exposition {
  readonly #isOpenMetrics: boolean;
  #text = "";
  #prefix = ownPrefix;

  /** `accept` is the HTTP `Accept` header. It selects the output format: Prometheus text or OpenMetrics. */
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

  /** The metrics that follow get no prefix, and the bounds of their buckets are spelled as etcd does it. */
  beginEtcdNames(): void {
    this.#prefix = "";
  }

  /** Writes a gauge. Pass `name` without the prefix `kvraft_`. `help` must not contain a quote, backslash or line feed. */
  gauge(name: string, help: string, samples: Samples<number>): void {
    this.#family(name, help, "gauge");
    for (const [labels, value] of listOf(samples)) this.#sample(name, labels, value);
  }

  /** Writes a counter. Pass `name` without the prefix `kvraft_`. `help` must not contain a quote, backslash or line feed. */
  counter(name: `${string}_total`, help: string, samples: Samples<number>): void {
    this.#family(this.#isOpenMetrics ? name.slice(0, -"_total".length) : name, help, "counter");
    for (const [labels, value] of listOf(samples)) this.#sample(name, labels, value);
  }

  histogram(name: `${string}_seconds`, help: string, samples: Samples<Histogram>): void {
    this.#family(name, help, "histogram");
    for (const [labels, { counts, count, sumMs, boundsMs }] of listOf(samples)) {
      const start = `${this.#prefix}${name}_bucket{${labels}${labels === "" ? "" : ","}`;
      let sum = 0;
      for (let bucket = 0; bucket < counts.length; bucket++) {
        sum += counts[bucket]!;
        this.#text += `${start}le="${this.#boundOf(boundsMs[bucket])}"} ${sum}\n`;
      }
      this.#sample(`${name}_sum`, labels, sumMs / 1000);
      this.#sample(`${name}_count`, labels, count);
    }
  }

  #boundOf(ms: number | undefined): string {
    if (ms === undefined) return "+Inf";
    return ms % 1000 === 0 && this.#prefix === ownPrefix ? (ms / 1000).toFixed(1) : String(ms / 1000);
  }

  #family(name: string, help: string, type: string): void {
    this.#text += `# HELP ${this.#prefix}${name} ${help}\n# TYPE ${this.#prefix}${name} ${type}\n`;
  }

  #sample(name: string, labels: string, value: number): void {
    this.#text += `${this.#prefix}${name}${labels === "" ? "" : `{${labels}}`} ${value}\n`;
  }
}

/** Turns an object into labeled samples. For example, `by("part", { log: 2 })` gives the sample `{part="log"} 2`. */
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

/**
 * Returns the quality value (`q`) of the media type `wanted` in an HTTP `Accept` header, or 0 if the header does not list
 * that type. Ignores wildcards.
 */
function qualityOf(accept: string, wanted: string): number {
  let best = 0;
  for (const range of accept.toLowerCase().split(",")) {
    const [type, ...parameters] = range.split(";").map((part) => part.trim());
    const quality = Number(parameters.find((part) => part.startsWith("q="))?.slice(2) ?? 1);
    if (type === wanted && quality > best) best = quality;
  }
  return best;
}
