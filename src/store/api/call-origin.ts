// Determines where a call comes from, for load reports, the audit log, slow requests and fair shares.
// A connection keeps the origin of its last call, so that most calls cost two comparisons.

import type { HeaderList } from "../../rpc/http2/types.ts";
import { type AuditCaller, onBehalfOfMetadata } from "../../wire/audit-record.ts";
import { type Caller, type CallerPeer, callerOf } from "../member/admission/caller.ts";
import { CallSampler } from "./load/call-sampler.ts";

export interface CallOrigin {
  readonly caller: Caller;
  /** "host:port". */
  readonly address: string;
  readonly protocol: AuditCaller["protocol"];
  /** The values of the metadata, as the client sent them. */
  readonly userAgent: string;
  readonly onBehalfOf: string;
  readonly onBehalfOfAddress: string;
  /** The audit log caches its encoding of this origin here. */
  json: Buffer | undefined;
}

/** Returns the origins of the calls on one connection. */
export class ConnectionOrigins {
  readonly sampler = new CallSampler();
  readonly #protocol: CallOrigin["protocol"];
  readonly #peer: CallerPeer;
  readonly #library: string;
  #headers: HeaderList | undefined;
  #last: CallOrigin | undefined;

  /** `library` applies to calls whose metadata has no user agent. */
  constructor(protocol: CallOrigin["protocol"], peer: CallerPeer, library = "") {
    this.#protocol = protocol;
    this.#peer = peer;
    this.#library = library;
  }

  of(headers: HeaderList, user: string | undefined): CallOrigin {
    const last = this.#last;
    if (last !== undefined && headers === this.#headers && last.caller.user === user) return last;
    this.#headers = headers;
    this.#last = this.#read(headers, user);
    return this.#last;
  }

  /** Calls with a deadline all have different headers, so this reuses the last origin if it can. */
  #read(headers: HeaderList, user: string | undefined): CallOrigin {
    let userAgent = this.#library;
    let onBehalfOf = "";
    let onBehalfOfAddress = "";
    for (let i = 0; i + 1 < headers.length; i += 2) {
      const name = headers[i];
      if (name === "user-agent") userAgent = headers[i + 1] as string;
      else if (name === onBehalfOfMetadata.name) onBehalfOf = headers[i + 1] as string;
      else if (name === onBehalfOfMetadata.address) onBehalfOfAddress = headers[i + 1] as string;
    }
    const last = this.#last;
    const isUnchanged =
      last?.userAgent === userAgent &&
      last.caller.user === user &&
      last.onBehalfOf === onBehalfOf &&
      last.onBehalfOfAddress === onBehalfOfAddress;
    if (isUnchanged) return last;
    return {
      caller: callerOf(this.#peer, user, userAgent),
      address: this.#peer.address,
      protocol: this.#protocol,
      userAgent,
      onBehalfOf,
      onBehalfOfAddress,
      json: undefined,
    };
  }
}
