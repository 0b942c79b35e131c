/** A template with a missing input leaves a line or a variable without a value. That must not choose the default. */
import type { Setting } from "./setting.ts";
import { serverSettings } from "./settings.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** While one of these sections is off, only its `switches` choose anything. */
const optionalSections: readonly string[] = ["tls", "peerTls", "backup", "standby", "etcd"];
const switches: readonly string[] = [
  "tls.cert",
  "peerTls.cert",
  "backup.to",
  "standby.of",
  "standby.urlFile",
];

/** Records a problem for each empty setting whose row has `without`. */
export function refuseEmptySettings(file: Mapping): void {
  for (const [name, { keys, without }] of Object.entries<Setting>(serverSettings)) {
    if (keys === undefined) {
      if (without !== undefined) file.refuseEmpty(name, without);
      continue;
    }
    const section = file.mapping(name);
    const isOn = !optionalSections.includes(name) || Object.keys(keys).some((key) => section.has(key));
    if (!isOn && without !== undefined) file.refuseEmptySection(name, without);
    for (const [key, row] of Object.entries(keys))
      if (row.without !== undefined && (isOn || switches.includes(section.pathOf(key))))
        section.refuseEmpty(key, row.without);
  }
}
