// Assigns each declaration to a page by the path of its source file.

/**
 * The file name, title and path prefixes of each page. The longest matching prefix decides, and a
 * page lists its entries in the order of its prefixes.
 */
export const topics = [
  ["client", "Client", "client/client client/keyspace-client client/"],
  ["keys", "Keys and transactions", "client/kv/kv client/kv/txn client/kv/"],
  ["typed-values", "Typed values", "client/typed/"],
  ["watches", "Watches and live maps", "client/watch/watcher client/watch/live client/watch/"],
  ["leases", "Leases and endpoint registration", "client/lease/lease client/lease/ client/naming/"],
  ["locks", "Locks and elections", "client/recipes/lock client/recipes/"],
  ["administration", "Members, maintenance and users", "client/cluster client/maint client/auth"],
  ["errors", "Errors and status codes", "client/errors base/status wire/errors"],
  ["embedded", "Embedded server", "portal store/"],
  ["adapters", "Framework adapters", "adapters/"],
  ["worker", "Workers", "scheduler/worker/index scheduler/worker/worker scheduler/"],
  ["cache", "Distributed cache", "groupcache/group-cache groupcache/"],
  ["services", "Services and contracts", "micro/service/ micro/contract/ micro/server/"],
  [
    "service-clients",
    "Service clients and gateways",
    "micro/client/create micro/client/ micro/gateway/ micro/local/",
  ],
  ["middleware", "Service middleware and debugging", "micro/middleware/ micro/call/ micro/debug/"],
  ["events", "Events and topics", "micro/events/events micro/events/ micro/topics/"],
  ["brokers", "Message brokers", "micro/broker/portal micro/broker/"],
  ["discovery", "Service discovery", "micro/registry/portal micro/registry/ micro/selector/"],
  ["accounts", "Service accounts and access rules", "micro/auth/portal micro/auth/"],
  ["configuration", "Service configuration", "micro/config/"],
  ["service-state", "Service stores and locks", "micro/store/portal micro/store/ micro/sync/"],
  ["transports", "Service transports and codecs", "micro/transport/ micro/codec/"],
  [
    "grpc-server",
    "gRPC servers",
    "rpc/grpc/server/server rpc/grpc/server rpc/grpc/reflection/ rpc/grpc/channelz/",
  ],
  ["grpc-client", "gRPC clients", "rpc/grpc/client/ rpc/grpc/client rpc/grpc/service-config/"],
  ["grpc", "gRPC schemas, metadata and connections", "rpc/grpc/schema/ rpc/grpc/"],
  [
    "grpc-balancing",
    "gRPC balancers and resolvers",
    "rpc/grpc/balancer/ rpc/grpc/resolver/ rpc/grpc/subchannel/ rpc/grpc/target",
  ],
  ["http2", "HTTP/2 listeners and streams", "rpc/http2/listener rpc/http2/"],
  ["grpc-js-client", "grpc-js clients", "rpc/grpc-js/client/client rpc/grpc-js/client/"],
  ["grpc-js-server", "grpc-js servers", "rpc/grpc-js/server/server rpc/grpc-js/server/"],
  [
    "grpc-js",
    "grpc-js metadata, constants and utilities",
    "rpc/grpc-js/metadata rpc/grpc-js/constants rpc/grpc-js/",
  ],
  ["native", "Native protocol client", "rpc/native/"],
  ["messages", "Protobuf messages", "wire/generated/portal wire/"],
  ["frames", "Frames", "rpc/frames/frame-endpoints rpc/frames/"],
  ["platform", "Logging, encoding and I/O", "base/log/ base/ io/"],
].map(([page, title, prefixes]) => ({ page, title, prefixes: prefixes.split(" ") }));

/** Returns the page for a path below src/, and the rank of the path on that page. */
export function placeOf(path) {
  const [best] = topics
    .flatMap(({ page, prefixes }) => prefixes.map((prefix, rank) => ({ page, prefix, rank })))
    .filter(({ prefix }) => path.startsWith(prefix))
    .sort((a, b) => b.prefix.length - a.prefix.length);
  if (!best)
    throw new Error(`No API page covers src/${path}. Add it to tools/docs/api/topics.mjs.`);
  return { page: best.page, rank: best.rank };
}
