// The interceptor that takes the numbers off a client's writes (docs/internals/exactly-once.md). It
// follows the guard that verifies the user. It precedes the limits, so that a write whose reply was lost
// gets that reply even if the member would refuse it now.

import { createHash } from "node:crypto";
import { Status, type StatusCode } from "../../base/status.ts";
import { hostOf } from "../../base/text/address.ts";
import type { ServerCallBase } from "../../rpc/grpc/server/server-call.ts";
import type {
  RawUnaryCall,
  RawUnaryHandler,
  ServerInterceptor,
} from "../../rpc/grpc/server-types.ts";
import type { MethodInfo, Peer } from "../../rpc/grpc/types.ts";
import {
  EntryPrefix,
  entryPrefixBytes,
  hasPrefix,
  type Numbering,
  PrefixAt,
  receiptTrailer,
  requestPrefixBytes,
  Verdict,
  writePrefixTag,
} from "../../wire/write-numbers.ts";
import type { Replica } from "../member/replica/replica.ts";
import { activityOf } from "./activity/call-activity.ts";
import type { CallerSource } from "./auth/callers.ts";
import { rulesOf } from "./rpc-methods.ts";

export interface NumberedCallsDependencies {
  readonly replica: Pick<Replica, "sequences">;
  readonly callers: Pick<CallerSource, "of">;
}

/** A user on one connection. */
interface Sender {
  readonly user: string;
  /** The hashes of the user and the host, as an entry's prefix has them. */
  readonly hashes: Buffer;
  /** The last write that was refused for good, and the number that its successor follows instead. */
  refused: { readonly id: number; readonly number: number; readonly after: number } | undefined;
}

export class NumberedCalls implements ServerInterceptor {
  readonly #dependencies: NumberedCallsDependencies;
  readonly #senders = new WeakMap<Peer, Sender>();

  constructor(dependencies: NumberedCallsDependencies) {
    this.#dependencies = dependencies;
  }

  readonly wrapUnary = (method: MethodInfo, handler: RawUnaryHandler): RawUnaryHandler => {
    if (!rulesOf(method.path).isOrdered) return handler;
    return (call, message, start, end) => {
      if (!hasPrefix(message, start, end, requestPrefixBytes))
        return handler(call, message, start, end);
      const write = new NumberedCall(call, this.#senderOf(call), message, start);
      call.numbering = write;
      if (write.isResend && this.#dependencies.replica.sequences.answer(write.prefix, call)) return;
      return handler(call, message, start + requestPrefixBytes, end);
    };
  };

  /** Must be called before the server sends the status of a failed call. */
  beforeFailure(call: ServerCallBase, code: StatusCode): void {
    const { numbering } = call as Partial<RawUnaryCall>;
    const isFinal = code === Status.INVALID_ARGUMENT || code === Status.RESOURCE_EXHAUSTED;
    if (isFinal && numbering instanceof NumberedCall && !numbering.isResend)
      numbering.sender.refused = numbering.prefix;
  }

  #senderOf(call: RawUnaryCall): Sender {
    const { peer } = call;
    const user = this.#dependencies.callers.of(call)?.user ?? "";
    const known = this.#senders.get(peer);
    if (known?.user === user) return known;
    const hashOf = (text: string) => createHash("sha256").update(text).digest();
    const hashes = Buffer.alloc(PrefixAt.authRevision - PrefixAt.user);
    hashes.writeDoubleLE(hashOf(user).readUIntLE(0, 6));
    hashOf(hostOf(peer.address)).copy(hashes, PrefixAt.host - PrefixAt.user);
    const sender = { user, hashes, refused: undefined };
    this.#senders.set(peer, sender);
    return sender;
  }
}

class NumberedCall implements Numbering {
  readonly sender: Sender;
  readonly #call: RawUnaryCall;
  readonly #message: Buffer;
  readonly #start: number;
  readonly #after: number;

  constructor(call: RawUnaryCall, sender: Sender, message: Buffer, start: number) {
    this.sender = sender;
    this.#call = call;
    this.#message = message;
    this.#start = start;
    const { refused } = sender;
    const after = message.readUInt32LE(start + PrefixAt.after);
    const followsRefused =
      refused?.number === after && refused.id === message.readDoubleLE(start + PrefixAt.id);
    this.#after = followsRefused ? refused.after : after;
  }

  get isResend(): boolean {
    return this.#message[this.#start + PrefixAt.flag] !== 0;
  }

  get prefix(): EntryPrefix {
    const [entry, prefix] = [Buffer.allocUnsafe(entryPrefixBytes), new EntryPrefix()];
    this.writePrefix(entry, 0);
    prefix.read(entry);
    return prefix;
  }

  writePrefix(entry: Buffer, authRevision: number): void {
    const message = this.#message;
    const start = this.#start;
    writePrefixTag(entry, entryPrefixBytes);
    for (let at = PrefixAt.id; at < PrefixAt.flag; at++) entry[at] = message[start + at] as number;
    entry.writeUInt32LE(this.#after, PrefixAt.after);
    entry[PrefixAt.flag] = Verdict.none;
    entry.set(this.sender.hashes, PrefixAt.user);
    entry.writeUInt32LE(authRevision >>> 0, PrefixAt.authRevision);
  }

  setReceipt(receipt: string): void {
    this.#call.setTrailers({ [receiptTrailer]: receipt });
  }

  onRepeated(wasReceivedHere: boolean): void {
    // The member that received the applied copy records it, unless that member has crashed.
    activityOf(this.#call)?.markRepeated(this.isResend && !wasReceivedHere);
  }
}
