// The builder classes of grpc-js. Each one assembles a plain object property by property.

import type { Listener, Requester } from "./client/intercepting-call.ts";
import type { Responder, ServerListener } from "./server/server-intercepting-call.ts";
import type { StatusObject } from "./statuses.ts";

class Builder<Built> {
  readonly #parts: Partial<Built> = {};

  build(): Partial<Built> {
    return { ...this.#parts };
  }

  protected with<Name extends keyof Built>(name: Name, part: Built[Name]): this {
    this.#parts[name] = part;
    return this;
  }
}

/** Builds a status object. */
export class StatusBuilder extends Builder<StatusObject> {
  withCode(code: StatusObject["code"]): this {
    return this.with("code", code);
  }

  withDetails(details: StatusObject["details"]): this {
    return this.with("details", details);
  }

  withMetadata(metadata: StatusObject["metadata"]): this {
    return this.with("metadata", metadata);
  }
}

/** Builds a listener, which intercepts a client call's inbound events. */
export class ListenerBuilder extends Builder<Listener> {
  withOnReceiveMetadata(hook: Listener["onReceiveMetadata"]): this {
    return this.with("onReceiveMetadata", hook);
  }

  withOnReceiveMessage(hook: Listener["onReceiveMessage"]): this {
    return this.with("onReceiveMessage", hook);
  }

  withOnReceiveStatus(hook: Listener["onReceiveStatus"]): this {
    return this.with("onReceiveStatus", hook);
  }
}

/** Builds a requester, which intercepts a client call's outbound operations. */
export class RequesterBuilder extends Builder<Requester> {
  withStart(hook: Requester["start"]): this {
    return this.with("start", hook);
  }

  withSendMessage(hook: Requester["sendMessage"]): this {
    return this.with("sendMessage", hook);
  }

  withHalfClose(hook: Requester["halfClose"]): this {
    return this.with("halfClose", hook);
  }

  withCancel(hook: Requester["cancel"]): this {
    return this.with("cancel", hook);
  }
}

/** Builds a listener, which intercepts a server call's inbound events. */
export class ServerListenerBuilder extends Builder<ServerListener> {
  withOnReceiveMetadata(hook: ServerListener["onReceiveMetadata"]): this {
    return this.with("onReceiveMetadata", hook);
  }

  withOnReceiveMessage(hook: ServerListener["onReceiveMessage"]): this {
    return this.with("onReceiveMessage", hook);
  }

  withOnReceiveHalfClose(hook: ServerListener["onReceiveHalfClose"]): this {
    return this.with("onReceiveHalfClose", hook);
  }

  withOnCancel(hook: ServerListener["onCancel"]): this {
    return this.with("onCancel", hook);
  }
}

/** Builds a responder, which intercepts a server call's outbound operations. */
export class ResponderBuilder extends Builder<Responder> {
  withStart(hook: Responder["start"]): this {
    return this.with("start", hook);
  }

  withSendMetadata(hook: Responder["sendMetadata"]): this {
    return this.with("sendMetadata", hook);
  }

  withSendMessage(hook: Responder["sendMessage"]): this {
    return this.with("sendMessage", hook);
  }

  withSendStatus(hook: Responder["sendStatus"]): this {
    return this.with("sendStatus", hook);
  }
}
