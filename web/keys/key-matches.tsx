import { useLayoutEffect, useState } from "preact/hooks";
import type { Rights } from "../access/rights.ts";
import { queryOfRange } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { isOutage } from "../api.ts";
import { bytesIn, escapedExceptEnds, unescaped, withVisibleEnds } from "../byte-text.ts";
import { Button } from "../parts/controls.tsx";
import { Problem } from "../parts/layout.tsx";
import { useWindowEvent } from "../parts/route.ts";
import { keysText } from "../quantities.ts";
import { type Listing, pagesOf, rowsMax } from "./listing.ts";

/** The search begins when the user has stopped typing for this long. */
const typingMs = 200;
const retryMs = 1_000;
/** One round of the search ends at either limit. The user can then ask for another one. */
const matchesPerRound = 100;
const keysPerRound = 100_000;

interface Found {
  readonly matches: readonly string[];
  readonly searched: number;
  /** Whether a key contains the text, also one that the tree shows. */
  readonly hasHit?: boolean;
  readonly state: "searching" | "paused" | "done";
  readonly error?: Error;
}

async function* readableNames({ readable }: Rights): AsyncGenerator<Listing, undefined> {
  for (const range of readable) yield* pagesOf({ ...queryOfRange(range), keys: 1, limit: rowsMax });
}

/** Yields after each page of names, and at the end of each round. The tree shows the keys that start with `part`. */
async function* search(part: string, rights: Rights): AsyncGenerator<Found, undefined> {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const partBytes = unescaped(part);
  // The user may type a backslash or an invisible character as it is, or as the console shows it.
  const wanted = [part, escapedExceptEnds(partBytes)].map((form) => form.toLowerCase());
  const matches: string[] = [];
  let searched = 0;
  let hasHit = false;
  const found = (state: Found["state"]) => ({ matches: [...matches], searched, hasHit, state });
  for await (const { records } of readableNames(rights)) {
    for (const record of records) {
      const bytes = bytesIn(record, "key")!;
      const typed = escapedExceptEnds(bytes);
      const key = withVisibleEnds(typed);
      const forms = [decoder.decode(bytes), typed, key].map((form) => form.toLowerCase());
      const isHit = forms.some((form) => wanted.some((each) => form.includes(each)));
      const isInTree = partBytes.every((byte, at) => bytes[at] === byte);
      const isMatch = isHit && !isInTree;
      const isFull = isMatch && matches.length > 0 && matches.length % matchesPerRound === 0;
      if (isFull || (searched > 0 && searched % keysPerRound === 0)) yield found("paused");
      searched++;
      hasHit ||= isHit || isInTree;
      if (isMatch) matches.push(key);
    }
    yield found("searching");
  }
  yield found("done");
}

interface MatchesProps {
  readonly part: string;
  readonly selected: string | undefined;
  readonly linkOf: (key: string) => string;
}

/** Lists the keys that contain a text in any letter case. */
export function KeyMatches({ part, selected, linkOf }: MatchesProps) {
  const rights = useRights();
  const [steps, setSteps] = useState(() => search(part, rights));
  const [round, setRound] = useState(0);
  const [found, setFound] = useState<Found>({ matches: [], searched: 0, state: "searching" });
  useWindowEvent("reload", () => setSteps(search(part, rights)));
  useLayoutEffect(() => {
    let isWanted = true;
    const run = async () => {
      while (isWanted) {
        const step = (await steps.next()).value!;
        if (isWanted) setFound(step);
        if (step.state !== "searching") return;
      }
    };
    const failed = (error: Error) => isWanted && setFound((found) => ({ ...found, state: "done", error }));
    const timer = setTimeout(() => run().catch(failed), typingMs);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [steps, round]);
  useLayoutEffect(() => {
    if (!isOutage(found.error)) return undefined;
    const timer = setTimeout(() => setSteps(search(part, rights)), retryMs);
    return () => clearTimeout(timer);
  }, [found.error]);
  const searchOn = () => {
    setFound({ ...found, state: "searching" });
    setRound(round + 1);
  };
  const { matches, searched, hasHit, state, error } = found;
  if (state === "done" && matches.length === 0 && hasHit && !error) return null;
  const title = hasHit || error ? "Keys that contain it" : "No key contains this text";
  return (
    <section class="matches" aria-label="Keys that contain the text">
      <small role="status">
        {state === "searching" ? "Searching inside of keys…" : title}
        {state === "paused" && `, among the first ${keysText(searched)}`}
      </small>
      <Problem error={error} />
      <ul>
        {matches.map((key) => (
          <li key={key}>
            <a href={linkOf(key)} aria-current={key === selected} title={key}>
              {key}
            </a>
          </li>
        ))}
      </ul>
      {state === "paused" && (
        <Button class="quiet" onClick={searchOn}>
          Search on
        </Button>
      )}
    </section>
  );
}
