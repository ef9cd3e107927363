// Lease through the proxy: passed on as it comes. Under --namespace the keys of a lease that lie outside stay unseen.

import type { GrpcServer } from "../../rpc/grpc/server/server.ts";
import { LeaseTimeToLiveResponse } from "../../wire/generated/rpc.ts";
import type { Namespace } from "./namespace.ts";
import { answerWith, optionsFor, relayStream, relayUnary } from "./relay.ts";
import type { Upstream } from "./upstream.ts";

const service = "/etcdserverpb.Lease/";

export function registerLeaseProxy(
  server: GrpcServer,
  upstream: Upstream,
  namespace: Namespace | undefined,
): void {
  relayUnary(server, upstream, `${service}LeaseGrant`, { waitForReady: true });
  relayUnary(server, upstream, `${service}LeaseRevoke`);
  relayUnary(server, upstream, `${service}LeaseLeases`, { isRead: true });
  relayStream(server, upstream, `${service}LeaseKeepAlive`, "bidi");
  const path = `${service}LeaseTimeToLive`;
  if (namespace === undefined) {
    relayUnary(server, upstream, path, { isRead: true });
    return;
  }
  server.addRawUnary(path, (call, message, start, end) => {
    const ask = async () => {
      const bytes = message.subarray(start, end);
      const reply = LeaseTimeToLiveResponse.decode(
        await upstream.unary(path, bytes, optionsFor(call, true)),
      );
      const keys = reply.keys.filter((key) => namespace.has(key)).map((key) => namespace.bare(key));
      return LeaseTimeToLiveResponse.encode({ ...reply, keys }).finish();
    };
    answerWith(call, ask());
  });
}
