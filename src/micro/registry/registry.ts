// Which services there are, and where. The records have go-micro's shape, so that programs of both see each other.

/** One running instance. */
export interface ServiceNode {
  /** Unique among all nodes, e.g. "greeter-7f3a". */
  readonly id: string;
  /** "host:port". */
  readonly address: string;
  /** `transport` names what reaches it, `protocol` what it speaks. */
  readonly metadata: Readonly<Record<string, string>>;
}

/** What is told of one endpoint, for people and tools. */
export interface EndpointRecord {
  readonly name: string;
  /** JSON schema, where the contract has one. */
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
  /** How long nodes are listed after their process died. Default 10,000. */
  readonly ttlMs?: number;
}

export interface RegistryEvent {
  readonly type: "create" | "update" | "delete";
  /** With the nodes that the event is about. */
  readonly service: ServiceRecord;
}

export interface Registry {
  /** "memory", "mdns", "portal": named in every error about a service that is not found. */
  readonly name: string;
  /** Where it is, where it is at a place: named in those errors too. */
  readonly address?: string;
  /** True when `getService` answers from this process's memory, so that it can be asked for every call. */
  readonly isLocal?: boolean;
  /**
   * Lists the nodes of `service` until they are deregistered or this is closed; calling it again with the same node ids replaces
   * them. What a lost lease or a restarted registry forgets is listed again without the caller's doing.
   */
  register(service: ServiceRecord, options?: RegisterOptions): Promise<void>;
  /** Resolves when nobody who asks from now on is given these nodes. One of the same id at another address stays. */
  deregister(service: ServiceRecord): Promise<void>;
  /** One record for each version, none when nobody offers it. */
  getService(name: string): Promise<readonly ServiceRecord[]>;
  /** Names, sorted. */
  listServices(): Promise<readonly string[]>;
  /**
   * Everything that changes from the moment of the call on, in order. Goes on through lost connections, and tells afterwards what was
   * missed. Ends when `signal` aborts.
   */
  watch(options?: {
    readonly service?: string;
    readonly signal?: AbortSignal;
  }): AsyncIterable<RegistryEvent>;
  /** Deregisters what was registered through it. */
  close(): Promise<void>;
}
