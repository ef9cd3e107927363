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
  readonly name: string;
  /** The request's JSON Schema, if the contract provides one. */
  readonly request?: unknown;
  readonly response?: unknown;
  readonly metadata: Readonly<Record<string, string>>;
}

/** One version of a service, with its nodes. */
export interface ServiceRecord {
  readonly name: string;
  readonly version: string;
  readonly metadata: Readonly<Record<string, string>>;
  readonly endpoints: readonly EndpointRecord[];
  readonly nodes: readonly ServiceNode[];
}

export interface RegisterOptions {
  /** How long the nodes stay listed after their process dies, in milliseconds. Default 10,000. */
  readonly ttlMs?: number;
}

export interface RegistryEvent {
  readonly type: "create" | "update" | "delete";
  /** The service, with only the nodes that the event concerns. */
  readonly service: ServiceRecord;
}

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
    readonly service?: string;
    readonly signal?: AbortSignal;
  }): AsyncIterable<RegistryEvent>;
  /** Closes the registry and deregisters the nodes that were registered through it. */
  close(): Promise<void>;
}
