// Accepts the calls of clients in the member's own process. Like a socket's listener, it asks the gate
// before each call, and ends the calls in flight when the member detaches its services.

import { TransientMap } from "../../base/collections/transient.ts";
import { Status } from "../../base/status.ts";
import type { LocalCallListener, LocalConnection } from "../../rpc/grpc/local-connection.ts";
import { LocalCall, LocalSession } from "../api/gateway/local-call.ts";
import { type GatedServices, refusalText } from "./gated-services.ts";
import type { MemberServices } from "./member-services.ts";

/** Limits for the loopback address apply to these clients. No socket has the port 0. */
const clientAddress = "127.0.0.1:0";
const pacedReplies = { isFull: false, arePaced: true };
const stoppedText = "portal: the embedded member has stopped; start it again with Portal.start";
const lostText = "error reading from server: the member closed the connection";

export class LocalListener {
  readonly #maxStreams: number;
  readonly #gated: GatedServices;
  /** Only calls are tracked, so that a client that was abandoned without `close` can be collected. */
  readonly #calls = new TransientMap<LocalCall, readonly [LocalCall, LocalCallListener]>();
  #isClosed = false;

  constructor(maxStreams: number, gated: GatedServices) {
    this.#maxStreams = maxStreams;
    this.#gated = gated;
  }

  readonly connect = (): LocalConnection => {
    // A session holds its account with one replica's services, and a repair replaces those.
    const sessions = new WeakMap<MemberServices, LocalSession>();
    const sessionWith = (services: MemberServices): LocalSession => {
      let session = sessions.get(services);
      if (session === undefined) {
        session = new LocalSession(clientAddress, false, undefined, pacedReplies);
        sessions.set(services, session);
      }
      return session;
    };
    return {
      maxStreams: this.#maxStreams,
      announcement: this.#gated.announce(),
      open: (headers, listener, onlyRequest) => {
        const { services, gate } = this.#gated;
        if (this.#isClosed || !services || !gate.serves("call"))
          return gate.isStarting ? refusalText(gate) : stoppedText;
        const call = new LocalCall(
          services.grpc,
          { headers, session: sessionWith(services) },
          listener,
        );
        if (onlyRequest !== undefined) call.write(onlyRequest, true);
        if (!call.ended) this.#track(call, listener);
        return call;
      },
      close: () => {
        if (this.#gated.services) sessionWith(this.#gated.services).closed = true;
      },
    };
  };

  /** Fails the calls in flight as a lost connection does, which leaves their outcome unknown. */
  disconnect(): void {
    for (const [call, listener] of this.#calls.values()) {
      if (call.ended) continue;
      call.session.closed = true;
      call.cancel(lostText);
      listener.onEnd(Status.UNAVAILABLE, lostText);
    }
  }

  /** There is no grace period, because `Portal.close` has already waited for its client's writes. */
  close(): void {
    this.#isClosed = true;
    this.disconnect();
  }

  #track(call: LocalCall, listener: LocalCallListener): void {
    this.#calls.set(call, [call, listener]);
    // A function literal that is assigned to a property would outlive the call (see STYLE.md).
    const forget = () => this.#calls.delete(call);
    call.whenEnded = forget;
    // The call itself may have found the damage that detached the services.
    if (this.#gated.services === undefined) this.disconnect();
  }
}
