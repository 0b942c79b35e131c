import {
  boundBytesMax,
  rolePermissionsMax,
  rolesMax,
  userBytesMax,
  userRolesMax,
  usersMax,
} from "../../wire/state-limits.ts";
import type { UserChange } from "../../wire/users/user-change.ts";

/** Why a change of users or roles is refused. */
export type UserRefusal =
  | "badName"
  | "tooLarge"
  | "noAdmin"
  | "resetDone"
  | "lastAdmin"
  | "tooManyRolesOfUser"
  | "roleNotGranted"
  | "userExists"
  | "tooManyUsers"
  | "noNumber"
  | "builtIn"
  | "roleExists"
  | "tooManyRoles"
  | "emptyRange"
  | "keyTooLong"
  | "permissionNotGranted"
  | "tooManyPermissions"
  | "passwordChanged"
  | "noPassword"
  | "noRotation"
  | "rotationConflict"
  | "noUser"
  | "noRole";

/** The result of a refused change has only its text. That is replicated state, so a new text needs a new feature level. */
export function refusalTextsOf(change: UserChange): Readonly<Record<UserRefusal, string>> {
  const [user, role] = ["user" in change ? change.user : "", "role" in change ? change.role : "root"];
  return {
    badName: "a name must not be empty, begin or end with a space, or contain a colon or a control character",
    tooLarge: `users and roles take ${userBytesMax} bytes, which is the limit; delete some`,
    noAdmin:
      'no user has the role admin; run "kvraft user add NAME" and "kvraft user grant NAME admin" first',
    resetDone: "this reset was done before",
    lastAdmin: `"${user}" is the last administrator; give the role admin to another user first`,
    tooManyRolesOfUser: `a user may have at most ${userRolesMax} roles; merge some roles`,
    roleNotGranted: `the user "${user}" does not have the role "${role}"`,
    userExists: `the user "${user}" exists already`,
    tooManyUsers: `there may be at most ${usersMax} users; delete some`,
    noNumber: "all numbers for users are used up",
    builtIn: "the role admin is built in, may do everything, and cannot be changed",
    roleExists: `the role "${role}" exists already`,
    tooManyRoles: `there may be at most ${rolesMax} roles; delete some`,
    emptyRange:
      "the range is empty, because its end does not come after its start; give the smaller key first",
    keyTooLong: `a key in a permission may have at most ${boundBytesMax} bytes; use a prefix of the key`,
    permissionNotGranted: `the role "${role}" has no such permission for exactly these keys; see "kvraft role show"`,
    tooManyPermissions: `a role may have at most ${rolePermissionsMax} permissions; grant a prefix instead of many keys`,
    passwordChanged: `the password of "${user}" was changed meanwhile`,
    noPassword: `a rotation needs two passwords; give "${user}" a first one with "kvraft user password"`,
    noRotation: `the user "${user}" has only one password, so there is no rotation to finish`,
    rotationConflict: `another client has changed the password of "${user}" meanwhile; use that password, or try again`,
    noUser: `the user "${user}" does not exist; see "kvraft user list"`,
    noRole: `the role "${role}" does not exist; see "kvraft role list"`,
  };
}

/** Finds the code of a result's text. */
export function userRefusalOf(change: UserChange, text: string): UserRefusal | undefined {
  return Object.entries(refusalTextsOf(change)).find(([, each]) => each === text)?.[0] as
    | UserRefusal
    | undefined;
}
