// The Registry interface for service discovery. Records have go-micro's shape, so services of both
// toolkits can discover each other.

/** A running instance of a service. */
export interface ServiceNode {
  /** An id that is unique among all nodes, such as "greeter-7f3a". */
  readonly id: string;
  /** The node's address, as "host:port". */
  readonly address: string;
  /** The node's labels. `transport` names its transport, and `protocol` its protocol. */
  readonly metadata: Readonly<Record<string, string>>;
}

/** Describes an endpoint for people and tools. */
export interface EndpointRecord {
  /** The endpoint's name on the wire. */
  readonly name: string;
  /** The request's JSON Schema, if the contract provides one. */
  readonly request?: unknown;
  /** The response's JSON Schema, if the contract provides one. */
  readonly response?: unknown;
  /** The endpoint's labels. Portal's servers set `kind`, and `idempotent` if it applies. */
  readonly metadata: Readonly<Record<string, string>>;
}

/** One version of a service, with its nodes. */
export interface ServiceRecord {
  /** The name under which the service is registered and called. */
  readonly name: string;
  /** The version that these nodes run, which `byVersion` matches. */
  readonly version: string;
  /** Labels of the whole version. A server's `metadata` option goes to its node instead. */
  readonly metadata: Readonly<Record<string, string>>;
  /** The endpoints that this version serves. */
  readonly endpoints: readonly EndpointRecord[];
  /** The running instances of this version. */
  readonly nodes: readonly ServiceNode[];
}

/** Controls how long a registration outlives its process. */
export interface RegisterOptions {
  /** How long the nodes stay listed after their process dies, in milliseconds. Default 10,000. */
  readonly ttlMs?: number;
}

/** A change that `Registry.watch` reports. */
export interface RegistryEvent {
  /** Whether the nodes have joined, changed or left. */
  readonly type: "create" | "update" | "delete";
  /** The service, with only the nodes that the event concerns. */
  readonly service: ServiceRecord;
}

/**
 * Service discovery, with records in go-micro's shape. `PortalRegistry`, `MdnsRegistry` and
 * `MemoryRegistry` implement it.
 */
export interface Registry {
  /**
   * The name of the implementation, such as "memory", "mdns" or "portal". It appears in "not found"
   * errors.
   */
  readonly name: string;
  /** The registry's network address, if it has one. It appears in "not found" errors. */
  readonly address?: string;
  /** True if `getService` answers from local memory and is cheap enough to use on every call. */
  readonly isLocal?: boolean;
  /**
   * Registers the nodes of `service` until they are deregistered or the registry is closed.
   * Registering the same node ids again replaces them. Nodes are registered again automatically
   * after a lost lease or a registry restart.
   */
  register(service: ServiceRecord, options?: RegisterOptions): Promise<void>;
  /**
   * Removes the nodes. Once this resolves, lookups no longer return them. A node with the same id
   * but a different address is kept.
   */
  deregister(service: ServiceRecord): Promise<void>;
  /** Returns one record per version, or an empty array if the service has no nodes. */
  getService(name: string): Promise<readonly ServiceRecord[]>;
  /** Returns the sorted names of all services. */
  listServices(): Promise<readonly string[]>;
  /**
   * Yields every change after this call, in order. It survives lost connections and then reports
   * the missed changes. Ends when `signal` aborts.
   */
  watch(options?: {
    /** Reports only the changes of this service. Default: all services. */
    readonly service?: string;
    /** Ends the iteration when it aborts. */
    readonly signal?: AbortSignal;
  }): AsyncIterable<RegistryEvent>;
  /** Closes the registry and deregisters the nodes that were registered through it. */
  close(): Promise<void>;
}
