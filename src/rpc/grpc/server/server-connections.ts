// Manages a server's connections. It sends keepalive pings, enforces the ping policy and the age
// and idle limits, and collects statistics.

import { withoutNullish } from "../../../base/options/option-rules.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import type { Http2Session, SessionEvents } from "../../http2/types.ts";
import {
  type ConnectionRecord,
  type ConnectionStatistics,
  connectionStatistics,
} from "../connection-statistics.ts";
import {
  Keepalive,
  type KeepaliveOptions,
  PingEnforcement,
  type PingPolicy,
  withKeepaliveDefaults,
} from "../keepalive.ts";
import { ConnectionAge, type ConnectionLimits } from "./connection-age.ts";

/** The keepalive settings and lifetime limits of a server's connections. */
export interface ConnectionOptions extends ConnectionLimits {
  /**
   * Keepalive pings to clients. By default, the server pings after two hours of silence and waits
   * 20 s for the acknowledgement.
   */
  readonly keepalive?: KeepaliveOptions;
  /**
   * Limits how often clients may ping. The default is every five minutes, and only with open
   * streams.
   */
  readonly pingPolicy?: PingPolicy;
}

/** The server's state for one connection. */
interface ConnectionState extends ConnectionRecord {
  readonly enforcement: PingEnforcement;
  readonly keepalive: Keepalive;
  readonly age: ConnectionAge;
}

export class ServerConnections implements SessionEvents {
  readonly #options: ConnectionOptions;
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #open = new Map<Http2Session, ConnectionState>();
  #lastId = 0;

  constructor(
    options: ConnectionOptions,
    { clock = systemClock, random = Math.random }: { clock?: Clock; random?: () => number } = {},
  ) {
    this.#options = options;
    this.#clock = clock;
    this.#random = random;
  }

  /** Starts managing a new connection. */
  add(session: Http2Session): void {
    const keepalive = withKeepaliveDefaults(
      this.#options.keepalive ?? { permitWithoutStream: true },
    );
    const pingPolicy = { ...defaultPingPolicy, ...withoutNullish(this.#options.pingPolicy) };
    const clock = this.#clock;
    this.#lastId++;
    const state: ConnectionState = {
      id: this.#lastId,
      openedMs: clock.now(),
      enforcement: new PingEnforcement(pingPolicy),
      keepalive: new Keepalive(session, keepalive, clock),
      age: new ConnectionAge(session, this.#options, clock, this.#random),
    };
    this.#open.set(session, state);
  }

  onPing(session: Http2Session): void {
    this.#open.get(session)?.enforcement.onPing(session, this.#clock.now());
  }

  onClose(session: Http2Session): void {
    const state = this.#open.get(session);
    this.#open.delete(session);
    state?.age.stop();
  }

  statistics(): ConnectionStatistics[] {
    return [...this.#open].map(([session, state]) =>
      connectionStatistics(session, state, this.#clock),
    );
  }
}

const defaultPingPolicy: PingPolicy = { minTimeMs: 5 * 60 * 1000, permitWithoutStream: false };
