// Shares transport channels among grpc-js channels that have the same target, credentials and
// options. grpc-js shares connections in the same way. Applications that create a client per
// request and never close it depend on this.

import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { Channel as Transport } from "../../grpc/client/channel.ts";
import { balancers, policyNameOf } from "../balancers/policies.ts";
import { channelzRegistry } from "../channelz.ts";
import { type ChannelOptions, channelSettings, numberOf, positiveNumberOf } from "../options.ts";
import { type ChannelCredentials, InsecureCredentials } from "./channel-credentials.ts";
import { type SecureConnector, withConnector } from "./handshake.ts";
import { responseRules } from "./response-rules.ts";
import { standardConfig } from "./service-config.ts";
import type { Target } from "./targets.ts";

interface SharedTransport {
  readonly transport: Transport;
  readonly target: Target;
  /** The name of the load-balancing policy that the options select. */
  readonly policy: string;
  /** The connector of the credentials. Insecure credentials need none. */
  readonly connector: SecureConnector | undefined;
}

export interface TransportShare extends SharedTransport {
  /**
   * Releases the share. Call it only once. After the last release, the connections close when their
   * calls finish.
   */
  release(): void;
}

interface PoolEntry {
  readonly credentials: ChannelCredentials;
  readonly shared: SharedTransport;
  users: number;
}

/**
 * The transports by target and options. Each key keeps the most recently added entries, whose
 * credentials differ. An entry that drops out stays open for its users, but gets no new ones.
 */
const pool = new Map<string, PoolEntry[]>();
const maxEntriesPerKey = 64;

/**
 * Returns a share of a matching transport, creating the transport if needed. Throws if an option is
 * invalid.
 */
export function shareTransport(
  target: Target,
  credentials: ChannelCredentials,
  options: ChannelOptions,
): TransportShare {
  const isPrivate = numberOf(options, "grpc.use_local_subchannel_pool") || target.resolvers;
  // The key includes unknown options, because applications vary one to get separate connections.
  const plain = Object.entries(options).filter(([, value]) => Object(value) !== value);
  const key = JSON.stringify([target.address, plain.map(String).sort()]);
  const candidates = isPrivate ? [] : (pool.get(key) ?? []);
  const entry = candidates.find((one) => credentials._equals(one.credentials)) ?? {
    credentials,
    shared: createTransport(target, credentials, options),
    users: 0,
  };
  if (entry.users++ === 0 && !isPrivate)
    pool.set(key, [entry, ...candidates].slice(0, maxEntriesPerKey));
  const { transport, connector } = entry.shared;
  if (numberOf(options, "grpc.enable_channelz") !== 0) channelzRegistry.channels.add(transport);
  return {
    ...entry.shared,
    release() {
      if (--entry.users > 0) return;
      const others = pool.get(key)?.filter((one) => one !== entry) ?? [];
      if (others.length > 0) pool.set(key, others);
      else pool.delete(key);
      channelzRegistry.channels.delete(transport);
      void transport.close(Number.POSITIVE_INFINITY);
      invokeCallback(() => connector?.destroy());
    },
  };
}

function createTransport(
  target: Target,
  credentials: ChannelCredentials,
  options: ChannelOptions,
): SharedTransport {
  const json = options["grpc.service_config"];
  const serviceConfig = json ? standardConfig(JSON.parse(json), options) : undefined;
  const { resolvers, authority } = target;
  const settings = channelSettings(options);
  const policy = policyNameOf(serviceConfig?.loadBalancingConfig ?? []);
  // Custom balancers add a cost to each call, so they are passed only where a config may name them.
  const mayNeedBalancers =
    resolvers ||
    settings.dns?.serviceConfig ||
    serviceConfig?.loadBalancingConfig?.some((one) =>
      Object.keys(one).some((name) => name in balancers),
    );
  const connector =
    credentials instanceof InsecureCredentials
      ? undefined
      : credentials._createSecureConnector(target.uri, options);
  try {
    const transport = new Transport(
      target.address,
      {
        ...(authority && { authority }),
        ...settings,
        ...(serviceConfig && { serviceConfig }),
        ...(resolvers && { resolvers }),
        ...(mayNeedBalancers && { balancers }),
      },
      {
        responses: responseRules,
        withHandshake: connector && ((network) => withConnector(network, connector)),
        maxAttempts: positiveNumberOf(options, "grpc-node.retry_max_attempts_limit"),
      },
    );
    return { transport, target, policy, connector };
  } catch (error) {
    connector?.destroy();
    throw error;
  }
}
