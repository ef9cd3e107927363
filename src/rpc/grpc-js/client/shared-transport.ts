// Shares transport channels among grpc-js channels that have the same target, credentials and
// options. grpc-js shares connections in the same way. Applications that create a client per
// request and never close it depend on this.

import type { ConnectionOptions } from "node:tls";
import { isHostName } from "../../../base/text/address.ts";
import { nodeTls } from "../../../io/node-modules.ts";
import { Channel as Transport } from "../../grpc/client/channel.ts";

import { channelzRegistry } from "../channelz.ts";
import { type ChannelOptions, channelSettings, numberOf } from "../options.ts";
import { standardConfig } from "./service-config.ts";
import type { Target } from "./targets.ts";

export interface TransportShare {
  readonly transport: Transport;
  /**
   * Releases the share. Call it only once. After the last release, the connections close when their
   * calls finish.
   */
  release(): void;
}

type Pool = Map<string, { readonly transport: Transport; users: number }>;

/** The transport pools, keyed by TLS options object. */
const pools = new WeakMap<object, Pool>();
const withoutTls = {};

/**
 * Returns a share of a matching transport, creating the transport if needed. Throws if an option is
 * invalid.
 */
export function shareTransport(
  target: Target,
  tls: ConnectionOptions | undefined,
  options: ChannelOptions,
): TransportShare {
  const config = options["grpc.service_config"];
  const settings = {
    ...channelSettings(options),
    ...(config && { serviceConfig: standardConfig(JSON.parse(config), options) }),
  };
  const serverName = options["grpc.ssl_target_name_override"] || target.host;
  const isPrivate = numberOf(options, "grpc.use_local_subchannel_pool") || target.resolvers;
  const pool = poolOf(isPrivate ? {} : (tls ?? withoutTls));
  // The key includes unknown options, because applications vary one to get separate connections.
  const plain = Object.entries(options).filter(([, value]) => Object(value) !== value);
  const key = JSON.stringify([target.address, plain.map(String).sort()]);
  const shared = pool.get(key) ?? {
    transport: new Transport(target.address, {
      ...settings,
      ...(target.resolvers && { resolvers: target.resolvers }),
      tls: tls && withServerName(serverName, tls),
    }),
    users: 0,
  };
  pool.set(key, shared);
  shared.users++;
  if (numberOf(options, "grpc.enable_channelz") !== 0)
    channelzRegistry.channels.add(shared.transport);
  return {
    transport: shared.transport,
    release() {
      if (--shared.users > 0) return;
      pool.delete(key);
      channelzRegistry.channels.delete(shared.transport);
      void shared.transport.close(Number.POSITIVE_INFINITY);
    },
  };
}

function poolOf(owner: object): Pool {
  const pool = pools.get(owner) ?? new Map();
  pools.set(owner, pool);
  return pool;
}

/**
 * Returns TLS options that verify the server's certificate against `name`, regardless of
 * `:authority`.
 */
function withServerName(name: string, tls: ConnectionOptions): ConnectionOptions {
  const { checkServerIdentity = nodeTls().checkServerIdentity } = tls;
  return {
    ...tls,
    servername: isHostName(name) ? name : "",
    checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
  };
}
