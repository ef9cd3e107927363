// Type declarations for etcd-client.mjs. Requests and responses have the types in
// src/wire/generated.

export interface CallOptions {
  readonly timeoutMs?: number;
  /** The auth token to send. Defaults to the client's `token`. */
  readonly token?: string;
  /** Sends the metadata `hasleader: true`. */
  readonly requiresLeader?: boolean;
}

export class EtcdClient {
  token: string | undefined;
  constructor(endpoint: string);
  connected(timeoutMs?: number): Promise<void>;
  call<Response>(name: string, request?: object, options?: CallOptions): Promise<Response>;
  collect<Response>(name: string, request?: object, options?: CallOptions): Promise<Response[]>;
  open<Response>(name: string, options?: Omit<CallOptions, "timeoutMs">): Duplex<Response>;
  close(): void;
}

export interface Duplex<Response> {
  send(request: object): void;
  next(timeoutMs?: number): Promise<Response>;
  drain(): Response[];
  end(): void;
  cancel(): void;
}

export function connect(endpoint: string): EtcdClient;
