/**
 * The `users` command changes users or roles. ../users/user-change.ts describes its encoded body. If the result has the
 * status ErrUsers, its payload is the error message, in UTF-8.
 */

import type { ByteReader } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { decodeUserChange, type UserChange } from "../users/user-change.ts";

export class UsersCommand extends CommandHead {
  readonly type = "users";
  readonly change: UserChange;

  constructor(reader: ByteReader) {
    super(reader);
    this.change = decodeUserChange(reader);
  }
}
