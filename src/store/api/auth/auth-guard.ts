// The interceptor that enforces each method's `auth` rule from rpc-methods.ts. If a call's token
// cannot be validated yet, the call is held until it can. A stream ends when it no longer meets
// its rule. Permissions on keys are not checked here: the handler or the apply step checks them.
// Registering a method that has no rule throws.

import { statusOfError } from "../../../rpc/grpc/rpc-error.ts";
import { ServerCallBase } from "../../../rpc/grpc/server/server-call.ts";
import type {
  RawStreamCall,
  RawStreamHandler,
  RawStreamOpener,
  RawUnaryCall,
  RawUnaryHandler,
  ServerCall,
  ServerInterceptor,
} from "../../../rpc/grpc/server-types.ts";
import type { MethodInfo } from "../../../rpc/grpc/types.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmRequest,
} from "../../../wire/generated/rpc.ts";
import type { WriteHolds } from "../../member/admission/write-queues.ts";
import type { MethodRules } from "../method-rules.ts";
import { rulesOf } from "../rpc-methods.ts";
import type { Callers } from "./callers.ts";

export class AuthGuard implements ServerInterceptor {
  readonly #callers: Callers;
  readonly #writeQueues: WriteHolds | undefined;

  constructor(callers: Callers, writeQueues?: WriteHolds) {
    this.#writeQueues = writeQueues;
    this.#callers = callers;
  }

  readonly wrapUnary = (method: MethodInfo, handler: RawUnaryHandler): RawUnaryHandler => {
    const rule = rulesOf(method.path).auth;
    if (rule === "none") return handler;
    const callers = this.#callers;
    const serve: RawUnaryHandler = (call, message, start, end) => {
      this.#check(rule, call, message, start, end);
      handler(call, message, start, end);
    };
    return (call, message, start, end) => {
      if (callers.isUndecided(call)) void this.#serveLater(call, serve, message, start, end);
      else if (rule === "handler") handler(call, message, start, end);
      else serve(call, message, start, end);
    };
  };

  readonly wrapStream = (method: MethodInfo, opener: RawStreamOpener): RawStreamOpener => {
    const rule = rulesOf(method.path).auth;
    if (rule === "none") return opener;
    const open: RawStreamOpener = (call) => {
      this.#check(rule, call, noBytes, 0, 0);
      if (rule !== "handler" && call instanceof ServerCallBase) {
        const end = (error: EtcdError) => call.failCall(error);
        call.observe({ onEnd: this.#callers.monitor(call, rule !== "user", end) });
      }
      return opener(call);
    };
    return (call) => {
      if (!this.#callers.isUndecided(call)) return open(call);
      return new HeldStream(call, open, this.#callers.whenDecided(call));
    };
  };

  #check(
    rule: MethodRules["auth"],
    call: ServerCall,
    message: Buffer,
    start: number,
    end: number,
  ): void {
    switch (rule) {
      case "user":
        this.#callers.requireUser(call);
        break;
      case "root":
        this.#callers.requireRoot(call);
        break;
      case "alarm":
        if (isAlarmQuery(message, start, end)) this.#callers.requireUser(call);
        else this.#callers.requireRoot(call);
        break;
      default:
    }
  }

  async #serveLater(
    call: RawUnaryCall,
    serve: RawUnaryHandler,
    message: Buffer,
    start: number,
    end: number,
  ): Promise<void> {
    const { isOrdered } = rulesOf(call.method.path);
    if (isOrdered) this.#writeQueues?.hold(call);
    try {
      await this.#callers.whenDecided(call, isOrdered);
      if (!call.cancelled) serve(call, message, start, end);
    } catch (error) {
      const status = statusOfError(error);
      call.fail(status.code, status.message, status.metadata);
    }
    this.#writeQueues?.release(call);
  }
}

/**
 * Keeps a stream paused until its token has been validated or rejected, and then opens the real
 * handler.
 */
class HeldStream implements RawStreamHandler {
  #handler: RawStreamHandler | undefined;
  #isCancelled = false;

  constructor(call: RawStreamCall, open: RawStreamOpener, decided: Promise<void>) {
    call.pause();
    decided
      .then(() => {
        if (this.#isCancelled) return;
        this.#handler = open(call);
        call.resume();
      })
      .catch((error: unknown) => {
        const status = statusOfError(error);
        call.end(status.code, status.message, status.metadata);
      });
  }

  onMessage(message: Buffer, start: number, end: number): void {
    this.#handler?.onMessage(message, start, end);
  }

  onHalfClose(): void {
    this.#handler?.onHalfClose();
  }

  onCancel(): void {
    this.#isCancelled = true;
    this.#handler?.onCancel();
  }

  onDrain(): void {
    this.#handler?.onDrain();
  }
}

const noBytes = Buffer.alloc(0);

function isAlarmQuery(message: Buffer, start: number, end: number): boolean {
  return decodeRequest(AlarmRequest, message, start, end).action === AlarmAction.GET;
}
