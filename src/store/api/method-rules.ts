// Defines the columns of the table of methods (rpc-methods.ts).

export interface MethodRules {
  /** The class of the method in load reports and the audit log. */
  readonly kind: CallKind;
  /**
   * Whether a web page of another site may call the method: always (`open`), never (`administration`), or
   * depending on what the request changes (`inspect`, see cross-site/request-inspectors.ts).
   */
  readonly crossSite: "open" | "administration" | "inspect";
  /** Marks the writes that enter the log in the order in which their connection has sent them. */
  readonly isOrdered?: true;
  /**
   * What `ServiceGuard` does while the member sends the caller away. Without a rule, the handler runs, and
   * the replica refuses its write or linearizable read.
   *
   * - `refuse`: refuses new calls.
   * - `interrupt`: also ends the open calls, which must therefore be safe to repeat.
   * - `interruptIfCutOff`: does so only if the member is cut off, because the leader answers the call.
   */
  readonly outOfService?: "refuse" | "interrupt" | "interruptIfCutOff";
  /**
   * The check that `AuthGuard` makes before the handler runs, while authentication is enabled.
   *
   * - `none`: no check, because the method is open to anonymous clients.
   * - `handler`: no check, because the handler or the apply step authorizes the request (for example by its keys).
   * - `user`: the caller needs a valid token or client certificate.
   * - `root`: the caller needs the root role.
   * - `alarm`: `user` for listing alarms, and `root` for changing them.
   */
  readonly auth: "none" | "handler" | "user" | "root" | "alarm";
  /** The request type from which `LimitsGuard` reads keys for the rates and quotas of `--limits-file`. */
  readonly limits: "none" | "range" | "put" | "deleteRange" | "txn";
  /** Whether a learner serves the method. */
  readonly learner: "serve" | "refuse";
  /** Latency metrics in addition to the `grpc_server_*` metrics, which cover every method. */
  readonly metrics: {
    /** The method's `type` label in `etcd_server_request_duration_seconds`. */
    readonly requestType?: string;
    /** The histogram that etcd dedicates to this method. */
    readonly histogram?: "range" | "hash" | "hashKv";
  };
  /** The method's routes in the JSON gateway. They are part of etcd's API, which gives some methods two routes. */
  readonly gateway: readonly string[];
  /**
   * How the gRPC proxy handles the method.
   *
   * - `relay`: forwards the bytes unchanged.
   * - `relayRead`: also retries the call when its outcome is unknown, which is safe only for reads.
   * - `relayWhenReady`: also waits for a connection to a member instead of failing fast.
   * - `relayUnlessNamespaced`: relays, but is unimplemented under `--namespace`, as in etcd's proxy.
   * - `custom`: calls a handler that the proxy must supply (see `CustomProxyHandlers`).
   * - `none`: the method is unimplemented in the proxy.
   */
  readonly proxy:
    | "relay"
    | "relayRead"
    | "relayWhenReady"
    | "relayUnlessNamespaced"
    | "custom"
    | "none";
  /** The name of the native protocol's `MessageType` whose payload is this method's request, if there is one. */
  readonly native?: string;
}

/**
 * The audit log records a refused call of any kind. Otherwise:
 *
 * - `put`, `delete`, `grant`, `revoke`, `login` and `administration` are always recorded.
 * - `range` and `watch` are recorded if they touch an audited prefix, and `txn` also if it writes.
 * - `alarm` is recorded unless it only lists the alarms.
 * - `composite` works through inner calls, which are counted and recorded under its name.
 * - `renew` and `query` are not recorded.
 */
export type CallKind =
  | "range"
  | "put"
  | "delete"
  | "txn"
  | "watch"
  | "grant"
  | "revoke"
  | "renew"
  | "login"
  | "administration"
  | "alarm"
  | "composite"
  | "query";
