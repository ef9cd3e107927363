// Converts the statistics of servers, channels and connections to grpc.channelz.v1 messages.

import { parseAddress } from "../../../base/text/address.ts";
import {
  ChannelConnectivityState_State,
  ChannelTraceEvent_Severity,
  type ChannelzDefinition,
} from "../../../wire/generated/channelz.ts";
import type { ChannelStatistics } from "../client/channel.ts";
import type { SubchannelStatistics } from "../client/subchannels.ts";
import type { ChannelState } from "../client-types.ts";
import type { ConnectionStatistics } from "../connection-statistics.ts";
import type { ServerStatistics } from "../server/server-statistics.ts";
import type { StateHistoryStatistics } from "../subchannel/state-history.ts";
import type { MessageInit } from "../types.ts";

type Methods = typeof ChannelzDefinition.methods;
type ResponseOf<Name extends keyof Methods> = MessageInit<Methods[Name]["responseType"]>;
export type ServerMessage = NonNullable<ResponseOf<"getServer">["server"]>;
export type ChannelMessage = NonNullable<ResponseOf<"getChannel">["channel"]>;
export type SubchannelMessage = NonNullable<ResponseOf<"getSubchannel">["subchannel"]>;
export type SocketMessage = NonNullable<ResponseOf<"getSocket">["socket"]>;

export function serverMessage(id: number, statistics: ServerStatistics): ServerMessage {
  const { started, succeeded, failed } = statistics.calls;
  return {
    ref: { serverId: id, name: statistics.addresses.join(", ") },
    data: { callsStarted: started, callsSucceeded: succeeded, callsFailed: failed },
  };
}

export function channelMessage(
  id: number,
  statistics: ChannelStatistics,
  subchannels: readonly { readonly id: number; readonly statistics: SubchannelStatistics }[],
): ChannelMessage {
  const { target } = statistics;
  return {
    ref: { channelId: id, name: target },
    data: dataMessage(target, statistics),
    subchannelRef: subchannels.map((one) => ({
      subchannelId: one.id,
      name: one.statistics.address,
    })),
  };
}

export function subchannelMessage(
  id: number,
  statistics: SubchannelStatistics,
  sockets: readonly (readonly [id: number, ConnectionStatistics])[],
): SubchannelMessage {
  const { address } = statistics;
  return {
    ref: { subchannelId: id, name: address },
    data: dataMessage(address, statistics),
    socketRef: sockets.map((socket) => socketRef(...socket)),
  };
}

/**
 * Builds a Socket message. `isServer` is true for the server's end of a connection, where the peer
 * opens the streams.
 */
export function socketMessage(
  id: number,
  connection: ConnectionStatistics,
  isServer: boolean,
): SocketMessage {
  const { streamsStarted, streamsSucceeded, streamsFailed, lastStreamAt } = connection;
  return {
    ref: socketRef(id, connection),
    data: {
      streamsStarted,
      streamsSucceeded,
      streamsFailed,
      messagesSent: connection.messagesSent,
      messagesReceived: connection.messagesReceived,
      keepAlivesSent: connection.keepalivesSent,
      [isServer ? "lastRemoteStreamCreatedTimestamp" : "lastLocalStreamCreatedTimestamp"]:
        lastStreamAt,
      lastMessageReceivedTimestamp: connection.lastReceivedAt,
    },
    local: addressMessage(connection.localAddress),
    remote: addressMessage(connection.remoteAddress),
    ...(connection.secure && { security: { model: { $case: "tls", value: {} } } }),
  };
}

export function socketRef(id: number, connection: ConnectionStatistics) {
  return { socketId: id, name: connection.remoteAddress };
}

function dataMessage(target: string, statistics: ChannelStatistics | SubchannelStatistics) {
  const {
    state,
    callsStarted,
    callsSucceeded,
    callsFailed,
    lastCallStartedMs: lastMs,
  } = statistics;
  return {
    state: { state: ChannelConnectivityState_State[state] },
    target,
    trace: traceMessage(statistics),
    callsStarted,
    callsSucceeded,
    callsFailed,
    lastCallStartedTimestamp: lastMs === undefined ? undefined : new Date(lastMs),
  };
}

function traceMessage({ createdAt, stateChanges, lastStates }: StateHistoryStatistics) {
  return {
    // The creation counts as an event too.
    numEventsLogged: stateChanges + 1,
    creationTimestamp: createdAt,
    events: [
      ...(lastStates.length === stateChanges
        ? [{ description: "created", severity: severityOf("IDLE"), timestamp: createdAt }]
        : []),
      ...lastStates.map(({ state, at, error }) => ({
        description: error === "" ? state : `${state}: ${error}`,
        severity: severityOf(state),
        timestamp: at,
      })),
    ],
  };
}

function severityOf(state: ChannelState): ChannelTraceEvent_Severity {
  const { CT_WARNING, CT_INFO } = ChannelTraceEvent_Severity;
  return state === "TRANSIENT_FAILURE" ? CT_WARNING : CT_INFO;
}

/** Converts an address such as "127.0.0.1:80", "[::1]:80" or "unix:" to an Address message. */
function addressMessage(text: string): SocketMessage["local"] {
  const parsed = parseAddress(text);
  if (typeof parsed === "string") {
    return { address: { $case: "udsAddress", value: { filename: text.replace(/^unix:/, "") } } };
  }
  const { host, port } = parsed;
  const ipAddress = host.includes(":") ? v6Bytes(host) : v4Bytes(host);
  return { address: { $case: "tcpipAddress", value: { ipAddress, port } } };
}

function v4Bytes(text: string): Uint8Array {
  return Uint8Array.from(text.split("."), Number);
}

function v6Bytes(text: string): Uint8Array {
  const lastPart = text.slice(text.lastIndexOf(":") + 1);
  // An IPv4-mapped IPv6 address is reported as IPv4.
  if (lastPart.includes(".")) return v4Bytes(lastPart);
  const [head = "", tail] = text.replace(/%.*$/, "").split("::");
  const words = (part: string) =>
    part === "" ? [] : part.split(":").map((one) => parseInt(one, 16));
  const [first, last] = [words(head), words(tail ?? "")];
  const zeros = new Array(Math.max(8 - first.length - last.length, 0)).fill(0);
  return Uint8Array.from([...first, ...zeros, ...last].flatMap((word) => [word >> 8, word & 255]));
}
