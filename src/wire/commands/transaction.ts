/** A command that runs one transaction. ../transaction/transaction.ts describes the encoding. */

import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { decodeTransaction, encodeTransaction, type Transaction } from "../transaction/transaction.ts";

export class TransactionCommand extends CommandHead {
  readonly type = "transaction";
  readonly transaction: Transaction;

  constructor(reader: ByteReader) {
    super(reader);
    this.transaction = decodeTransaction(reader);
  }
}

export function encodeTransactionCommand(writer: ByteWriter, command: TransactionCommand): void {
  encodeTransaction(writer, command.transaction);
}
