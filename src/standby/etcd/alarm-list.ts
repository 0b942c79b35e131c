import type { Message } from "../../etcd-format/wire/messages.ts";
import type { MemberLink } from "./member-link.ts";

export const alarmAction = { get: 0, activate: 1, deactivate: 2 } as const;
/**
 * Under the alarm CORRUPT, etcd refuses all writes and expires no lease. A fence uses the promotion's id as the member id.
 */
export const corruptAlarm = 2;
export const spaceAlarm = 1;

type Alarms = Message<"AlarmResponse">["alarms"];

/** The last alarm list of each link, with the `errors` that the member's status showed before and after the listing. */
const known = new WeakMap<MemberLink, { readonly errors: string; readonly alarms: Alarms }>();

/**
 * Resolves with etcd's alarms. `errors` come from the member's status, which shows the alarms only as text.
 *
 * The list is requested only when that text changes, because each request is an entry in etcd's log. After a long run of
 * such entries, etcd 3.5.3 and 3.5.4 no longer start.
 */
export async function listAlarms(link: MemberLink, errors: readonly string[]): Promise<Alarms> {
  if (errors.length === 0) return [];
  const [text, last] = [joined(errors), known.get(link)];
  if (last?.errors === text) return last.alarms;
  const { alarms } = await link.call("Alarm", { action: alarmAction.get });
  if (joined((await link.call("Status", {})).errors) === text) known.set(link, { errors: text, alarms });
  return alarms;
}

/** etcd keeps its alarms in a map, so their order varies. */
function joined(errors: readonly string[]): string {
  return errors.toSorted().join("\n");
}
