import { expect, test } from "bun:test";
import type { NodeId } from "../../../src/raft/types.ts";
import { AddressBook } from "../../../src/replica/members/address-book.ts";
import type { Member } from "../../../src/replica/members/members.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

const member: Member = { nodeId: "0000000000000001" as NodeId, address: "a:1", role: "voter" };

test("a moved member is dialled where it was found, until the list of members changes", () => {
  const book = new AddressBook(new ManualClock());
  expect(book.addressOf(member)).toBe("a:1");
  expect(book.found(member, "a:1")).toBe(false);
  expect(book.found(member, "a:2")).toBe(true);
  expect(book.found(member, "a:2")).toBe(false);
  expect(book.addressOf(member)).toBe("a:2");
  expect(book.addressOf({ ...member, address: "a:3" })).toBe("a:3");
  expect(book.found(member, "a:1")).toBe(true);
  expect(book.addressOf(member)).toBe("a:1");
});

test("after a failed dial the same address is not tried again at once", () => {
  const clock = new ManualClock();
  const book = new AddressBook(clock);
  book.found(member, "a:2");
  // This is the address in the list of members, so there is no other address to try.
  expect(book.missed(member, "a:1")).toBe(false);
  expect(book.missed(member, "a:2")).toBe(true);
  expect(book.addressOf(member)).toBe("a:1");
  expect(book.found(member, "a:2")).toBe(false);
  expect(book.found(member, "a:3")).toBe(true);
  book.missed(member, "a:3");
  clock.run(6000);
  expect(book.found(member, "a:3")).toBe(true);
});
