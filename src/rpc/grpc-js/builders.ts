// The builder classes of grpc-js. Each one assembles a plain object property by property.

import type { Listener, Requester } from "./client/intercepting-call.ts";
import type { Responder, ServerListener } from "./server/server-intercepting-call.ts";
import type { StatusObject } from "./statuses.ts";

/** The base class of the builders, which assemble a plain object property by property. */
class Builder<Built> {
  readonly #parts: Partial<Built> = {};

  /** Returns a new object with the properties that have been set. */
  build(): Partial<Built> {
    return { ...this.#parts };
  }

  /** Sets one property, and returns the builder for chaining. */
  protected with<Name extends keyof Built>(name: Name, part: Built[Name]): this {
    this.#parts[name] = part;
    return this;
  }
}

/** Builds a status object. */
export class StatusBuilder extends Builder<StatusObject> {
  /** Sets the gRPC status code. */
  withCode(code: StatusObject["code"]): this {
    return this.with("code", code);
  }

  /** Sets the status message. */
  withDetails(details: StatusObject["details"]): this {
    return this.with("details", details);
  }

  /** Sets the trailers. */
  withMetadata(metadata: StatusObject["metadata"]): this {
    return this.with("metadata", metadata);
  }
}

/** Builds a listener, which intercepts a client call's inbound events. */
export class ListenerBuilder extends Builder<Listener> {
  /** Sets the hook for the response headers. */
  withOnReceiveMetadata(hook: Listener["onReceiveMetadata"]): this {
    return this.with("onReceiveMetadata", hook);
  }

  /** Sets the hook for each response message. */
  withOnReceiveMessage(hook: Listener["onReceiveMessage"]): this {
    return this.with("onReceiveMessage", hook);
  }

  /** Sets the hook for the final status. */
  withOnReceiveStatus(hook: Listener["onReceiveStatus"]): this {
    return this.with("onReceiveStatus", hook);
  }
}

/** Builds a requester, which intercepts a client call's outbound operations. */
export class RequesterBuilder extends Builder<Requester> {
  /** Sets the hook for the start of the call, which can install a listener. */
  withStart(hook: Requester["start"]): this {
    return this.with("start", hook);
  }

  /** Sets the hook for each request message. */
  withSendMessage(hook: Requester["sendMessage"]): this {
    return this.with("sendMessage", hook);
  }

  /** Sets the hook for the end of the requests. */
  withHalfClose(hook: Requester["halfClose"]): this {
    return this.with("halfClose", hook);
  }

  /** Sets the hook for a cancellation by the client. */
  withCancel(hook: Requester["cancel"]): this {
    return this.with("cancel", hook);
  }
}

/** Builds a listener, which intercepts a server call's inbound events. */
export class ServerListenerBuilder extends Builder<ServerListener> {
  /** Sets the hook for the request headers. */
  withOnReceiveMetadata(hook: ServerListener["onReceiveMetadata"]): this {
    return this.with("onReceiveMetadata", hook);
  }

  /** Sets the hook for each request message. */
  withOnReceiveMessage(hook: ServerListener["onReceiveMessage"]): this {
    return this.with("onReceiveMessage", hook);
  }

  /** Sets the hook for the end of the requests. */
  withOnReceiveHalfClose(hook: ServerListener["onReceiveHalfClose"]): this {
    return this.with("onReceiveHalfClose", hook);
  }

  /** Sets the hook for the end of the call, whatever its cause. */
  withOnCancel(hook: ServerListener["onCancel"]): this {
    return this.with("onCancel", hook);
  }
}

/** Builds a responder, which intercepts a server call's outbound operations. */
export class ResponderBuilder extends Builder<Responder> {
  /** Sets the hook for the start of the call, which can install a listener. */
  withStart(hook: Responder["start"]): this {
    return this.with("start", hook);
  }

  /** Sets the hook for the response headers. */
  withSendMetadata(hook: Responder["sendMetadata"]): this {
    return this.with("sendMetadata", hook);
  }

  /** Sets the hook for each response message. */
  withSendMessage(hook: Responder["sendMessage"]): this {
    return this.with("sendMessage", hook);
  }

  /** Sets the hook for the final status. */
  withSendStatus(hook: Responder["sendStatus"]): this {
    return this.with("sendStatus", hook);
  }
}
