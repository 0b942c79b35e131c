/** What gRPC and the JSON gateway refuse before they decode a request. */
import type { EtcdSettings } from "../../../config/config.ts";
import { code, type EtcdError, errors, ownError } from "../../../etcd-format/errors.ts";
import type { MessageName } from "../../../etcd-format/wire/messages.ts";

/** This much more than `etcd.requestBytes` is read, so that a request just above the limit gets etcd's own error. */
const slackBytes = 512 * 1024;

export function messageBytesMax({ requestBytes }: Pick<EtcdSettings, "requestBytes">): number {
  return requestBytes + slackBytes;
}

/** Decoding takes one iteration of the event loop. A million empty fields fit into a request, and would cost an election. */
export function fieldsMaxOf({ transactionOperations }: Pick<EtcdSettings, "transactionOperations">): number {
  return Math.max(32_768, 32 * transactionOperations);
}

export function tooManyFields(name: MessageName): EtcdError {
  return name === "TxnRequest"
    ? errors.tooManyOperations
    : ownError(code.invalidArgument, "the request has too many fields; send each field once");
}
