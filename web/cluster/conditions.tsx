import { isError } from "../../src/api/cluster-health.ts";
import { ruleFor } from "../../src/api/conditions.ts";
import type { HealthCondition } from "../../src/api/status.ts";

export function describeCondition({ message, remedy }: HealthCondition): string {
  return `${message}. ${remedy}.`;
}

/** Shows those conditions of the whole cluster that belong to a topic. */
export function SharedConditions({
  of,
  topic,
}: {
  of: readonly HealthCondition[];
  topic: "standby" | "backup";
}) {
  return (
    <>
      {of
        .filter(({ code }) => ruleFor(code).topic === topic)
        .map((condition) => (
          <p class={`note ${isError(condition) ? "bad" : "warn"}`} key={condition.message}>
            {describeCondition(condition)}
          </p>
        ))}
    </>
  );
}
