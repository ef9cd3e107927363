// The innermost call of the interceptor chain. It serializes requests and deserializes responses,
// and ends the call if either step fails.

import type { AuthContext } from "../auth-context.ts";
import { Status } from "../constants.ts";
import { type ClientMethodDefinition, trySerialize } from "../definitions.ts";
import type { Metadata } from "../metadata.ts";
import { messageOf, type StatusObject } from "../statuses.ts";
import { type BytesCall, lastMessage } from "./channel-call.ts";
import type {
  InterceptingCallInterface,
  InterceptingListener,
  MessageContext,
} from "./intercepting-call.ts";

export class MessageCall implements InterceptingCallInterface, InterceptingListener {
  readonly #call: BytesCall;
  readonly #method: ClientMethodDefinition;
  #listener: Partial<InterceptingListener> | undefined;
  /**
   * The request of a method without a request stream. It is held back so that it is sent together
   * with END_STREAM.
   */
  #request: Buffer | undefined;
  #hasResponse = false;

  constructor(call: BytesCall, method: ClientMethodDefinition) {
    this.#call = call;
    this.#method = method;
  }

  start(metadata: Metadata, listener?: Partial<InterceptingListener>): void {
    this.#listener = listener;
    this.#call.start(metadata, this);
    if (!this.#method.responseStream) this.#call.startRead();
  }

  sendMessage(message: unknown): void {
    this.sendMessageWithContext(noContext, message);
  }

  sendMessageWithContext(context: MessageContext, message: unknown): void {
    const bytes = trySerialize(this.#method.requestSerialize, message);
    if (typeof bytes === "string") {
      this.cancelWithStatus(Status.INTERNAL, `Request message serialization failure: ${bytes}`);
      // The ended call sends nothing, but it still answers the writer.
      this.#call.sendMessageWithContext(context, Buffer.alloc(0));
    } else if (this.#method.requestStream || context.callback)
      this.#call.sendMessageWithContext(context, bytes);
    else this.#request = bytes;
  }

  halfClose(): void {
    if (this.#request !== undefined) this.#call.sendMessageWithContext(lastMessage, this.#request);
    this.#request = undefined;
    this.#call.halfClose();
  }

  startRead(): void {
    this.#call.startRead();
  }

  cancelWithStatus(code: Status, details: string): void {
    this.#call.cancelWithStatus(code, details);
  }

  getPeer(): string {
    return this.#call.getPeer();
  }

  getAuthContext(): AuthContext | null {
    return this.#call.getAuthContext();
  }

  onReceiveMetadata(metadata: Metadata): void {
    this.#listener?.onReceiveMetadata?.(metadata);
  }

  onReceiveMessage(bytes: Buffer): void {
    if (!this.#method.responseStream) {
      if (this.#hasResponse)
        return this.cancelWithStatus(Status.UNIMPLEMENTED, "Too many responses received");
      this.#call.startRead();
    }
    let message: unknown;
    try {
      message = this.#method.responseDeserialize(bytes);
    } catch (error) {
      return this.cancelWithStatus(
        Status.INTERNAL,
        `Response message parsing error: ${messageOf(error)}`,
      );
    }
    this.#hasResponse = true;
    this.#listener?.onReceiveMessage?.(message);
  }

  onReceiveStatus(status: StatusObject): void {
    // Retry and fallback interceptors need this callback to substitute their own response.
    if (!this.#method.responseStream && !this.#hasResponse)
      this.#listener?.onReceiveMessage?.(null);
    this.#listener?.onReceiveStatus?.(status);
  }
}

const noContext: MessageContext = {};
