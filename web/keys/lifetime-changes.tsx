import { Choice } from "../parts/controls.tsx";
import { Answer } from "../parts/layout.tsx";
import type { Version } from "./key-calls.ts";

const leaseChoices = ["Keep the lease", "No lease"] as const;
export type LeaseChoice = (typeof leaseChoices)[number];

interface LifetimeProps {
  /** The version with which the edit began. */
  readonly before: Version;
  readonly stored: Version | null;
  readonly ttl: string;
  readonly chosen: LeaseChoice | undefined;
  readonly choose: (choice: LeaseChoice) => void;
}

function ttlWarningOf({ before, stored, ttl }: LifetimeProps): string | undefined {
  if (!stored?.expires) return undefined;
  if (ttl === "") return "The key has a TTL, which Overwrite removes. To keep it, enter keep as the TTL.";
  if (ttl !== "keep" || stored.expires === before.expires) return undefined;
  const time = new Date(stored.expires).toLocaleString();
  return `The key's TTL has changed, and now ends at ${time}. Overwrite keeps that, unless you change or empty the field TTL.`;
}

/** Shows how another writer has changed the lifetime of the edited key. */
export function LifetimeChanges(props: LifetimeProps) {
  const { before, stored, chosen, choose } = props;
  return (
    <>
      <Answer tone="warn" text={ttlWarningOf(props)} />
      {before.lease && !stored?.lease && (
        <Answer
          tone="warn"
          text="The key has lost its lease. If you overwrite it, no lease will delete it."
        />
      )}
      {stored?.lease && stored.lease !== before.lease && (
        <div class="dismissible">
          <Answer tone="warn" text={`The key now has the lease ${stored.lease}, whose end deletes it.`} />
          <Choice label="Lease" options={leaseChoices} chosen={chosen} choose={choose} />
        </div>
      )}
    </>
  );
}
