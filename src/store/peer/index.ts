// The exports of the peer transport that the rest of Portal uses.

export { defaultPeerLimits, type PeerLimits } from "./peer-context.ts";
export { PeerDialer, type PeerDialTls, type PeerRequest } from "./peer-dialer.ts";
export {
  type PeerHttpHandler,
  type PeerHttpReply,
  type PeerHttpRequest,
  PeerListener,
  type PeerListenOptions,
  type PeerListenTls,
} from "./peer-listener.ts";
export { PeerCounters, PeerMetrics } from "./peer-metrics.ts";
export { formatId, type PeerIdentity, parseId } from "./peer-protocol.ts";
export { PeerServer } from "./peer-server.ts";
export {
  PeerTransport,
  type PeerTransportDependencies,
  type PeerTransportOptions,
} from "./peer-transport.ts";
export { type PeerAddress, parsePeerUrl } from "./peer-url.ts";
