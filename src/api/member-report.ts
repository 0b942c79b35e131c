/** The members as one node knows them: the answer to the call Members. `MemberList` of the client explains the fields. */
import {
  booleanField,
  knownWord,
  list,
  numberField,
  record,
  required,
  type Shape,
  textField,
  withDefault,
} from "./shape.ts";
import type { ReservedMember } from "./status.ts";

/** Only the leader reports these. A voter has no `match`, `lag` and `lagBytes` until it has confirmed an entry to it. */
const progressFields = {
  match: numberField,
  lag: numberField,
  lagBytes: numberField,
  behind: textField,
  active: booleanField,
};
export interface ReplicationProgress extends Shape<typeof progressFields> {}

const nodeFields = { nodeId: required(textField), address: required(textField) };
const removedFields = { ...nodeFields, name: textField };
/** A member also has the other fields of its `Profile`, which no client reads. */
const memberFields = {
  ...nodeFields,
  role: required(knownWord("voter", "incoming", "outgoing", "learner")),
  ...progressFields,
  name: textField,
  peerAddress: textField,
};
const reportFields = {
  clusterId: withDefault(textField, ""),
  leader: withDefault(textField, ""),
  leaderId: withDefault(textField, ""),
  members: withDefault(list(record<Shape<typeof memberFields>>(memberFields)), []),
  removed: withDefault(list(record<Shape<typeof removedFields>>(removedFields)), []),
  reserved: list(record<ReservedMember>({ ...nodeFields, role: required(knownWord("voter", "learner")) })),
};
export interface MemberReport extends Shape<typeof reportFields> {}

/** Throws SyntaxError when `json` is not JSON. */
export function memberReportOf(json: string): MemberReport {
  return record<MemberReport>(reportFields)(JSON.parse(json))!;
}
