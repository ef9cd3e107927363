// Adapts a unary call to `RangeReceiver`. Just before the response starts, it checks that users and
// roles have not changed during the read.

import type { RawUnaryCall } from "../../../rpc/grpc/types.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import { clientOf } from "../limits/client-of.ts";
import type { RangeReceiver } from "./range-reply.ts";

export class CallRangeReceiver implements RangeReceiver {
  readonly #call: RawUnaryCall;
  /** Repeats the authorization check. If the check fails, it fails the call and returns true. */
  readonly #isRefused: () => boolean;

  constructor(call: RawUnaryCall, isRefused: () => boolean) {
    this.#call = call;
    this.#isRefused = isRefused;
  }

  get cancelled(): boolean {
    return this.#call.cancelled;
  }

  get client(): string {
    return clientOf(this.#call.peer.address);
  }

  get isPaced(): boolean {
    return this.#call.isPaced;
  }

  get isCongested(): boolean {
    return this.#call.isCongested;
  }

  get holdsReply(): boolean {
    return this.#call.holdsReply !== false;
  }

  get onDrain(): (() => void) | undefined {
    return this.#call.onDrain;
  }

  set onDrain(callback: (() => void) | undefined) {
    this.#call.onDrain = callback;
  }

  get onCancel(): (() => void) | undefined {
    return this.#call.onCancel;
  }

  set onCancel(callback: (() => void) | undefined) {
    this.#call.onCancel = callback;
  }

  reply(source: Uint8Array, start: number, end: number): void {
    if (!this.#isRefused()) this.#call.reply(source, start, end);
  }

  replyParts(parts: readonly Uint8Array[]): void {
    if (!this.#isRefused()) this.#call.replyParts(parts);
  }

  refuse(error: EtcdError): void {
    this.#call.fail(error.code, error.message);
  }

  beginReply(length: number): boolean {
    return !this.#isRefused() && this.#call.beginReply(length);
  }

  replyPart(source: Uint8Array, start: number, end: number): boolean {
    return this.#call.replyPart(source, start, end);
  }

  endReply(): void {
    this.#call.endReply();
  }

  abortReply(error: EtcdError): void {
    this.#call.fail(error.code, error.message);
  }
}
