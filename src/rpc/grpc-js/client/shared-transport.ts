// The transport's channel behind channels of grpc-js. Those with equal target, credentials and options share one, as they
// share their connections there: programs that make a client for each request, and close none, rely on it.

import type { ConnectionOptions } from "node:tls";
import { isHostName } from "../../../base/text/address.ts";
import { nodeTls } from "../../../io/node-modules.ts";
import { Channel as Transport } from "../../grpc/client/channel.ts";

import { listed } from "../channelz.ts";
import { type ChannelOptions, channelSettings, numberOf } from "../options.ts";
import { standardConfig } from "./service-config.ts";
import type { Target } from "./targets.ts";

export interface TransportShare {
  readonly transport: Transport;
  /** Once. After the last one's, the connections end with their calls. */
  release(): void;
}

type Pool = Map<string, { readonly transport: Transport; users: number }>;

/** By the settings of TLS. */
const pools = new WeakMap<object, Pool>();
const withoutTls = {};

/** Throws when an option can not be used. */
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
  const isAlone = numberOf(options, "grpc.use_local_subchannel_pool") || target.resolvers;
  const pool = poolOf(isAlone ? {} : (tls ?? withoutTls));
  // Also options that mean nothing here: to differ in one is how programs ask for several connections.
  const plain = Object.entries(options).filter(([, value]) => Object(value) !== value);
  const key = JSON.stringify([target.address, plain.map(String).sort()]);
  const shared = pool.get(key) ?? {
    transport: new Transport(target.address, {
      ...settings,
      ...(target.resolvers && { resolvers: target.resolvers }),
      tls: tls && expecting(serverName, tls),
    }),
    users: 0,
  };
  pool.set(key, shared);
  shared.users++;
  if (numberOf(options, "grpc.enable_channelz") !== 0) listed.channels.add(shared.transport);
  return {
    transport: shared.transport,
    release() {
      if (--shared.users > 0) return;
      pool.delete(key);
      listed.channels.delete(shared.transport);
      void shared.transport.close(Number.POSITIVE_INFINITY);
    },
  };
}

function poolOf(owner: object): Pool {
  const pool = pools.get(owner) ?? new Map();
  pools.set(owner, pool);
  return pool;
}

/** The certificate must bear this name, whatever :authority says. */
function expecting(name: string, tls: ConnectionOptions): ConnectionOptions {
  const { checkServerIdentity = nodeTls().checkServerIdentity } = tls;
  return {
    ...tls,
    servername: isHostName(name) ? name : "",
    checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
  };
}
