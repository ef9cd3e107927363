// The interface between the client and its RPC layer, with one stub per service. Production uses a
// gRPC channel, and tests use a fake.

import type { Client as RpcClient } from "../../rpc/grpc/types.ts";
import type {
  AuthDefinition,
  ClusterDefinition,
  KVDefinition,
  LeaseDefinition,
  MaintenanceDefinition,
  WatchDefinition,
} from "../../wire/generated/rpc.ts";
import type { Failover } from "./failover.ts";

export interface Transport {
  readonly kv: RpcClient<KVDefinition>;
  readonly watch: RpcClient<WatchDefinition>;
  readonly lease: RpcClient<LeaseDefinition>;
  readonly cluster: RpcClient<ClusterDefinition>;
  readonly maintenance: RpcClient<MaintenanceDefinition>;
  readonly auth: RpcClient<AuthDefinition>;
  /** Present if the transport has several endpoints. */
  readonly failover?: Failover;
  /** Fails the calls in flight with CANCELLED and closes the connections. */
  close(): Promise<void>;
}
