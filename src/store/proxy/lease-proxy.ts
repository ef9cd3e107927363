// The proxy's LeaseTimeToLive. With `--namespace`, it hides the lease's keys outside the namespace
// and strips the prefix from the others.

import type { RawUnaryHandler } from "../../rpc/grpc/types.ts";
import { LeaseTimeToLiveResponse } from "../../wire/generated/rpc.ts";
import type { Namespace } from "./namespace.ts";
import { answerWith, optionsFor, unaryRelay } from "./relay.ts";
import type { Upstream } from "./upstream.ts";

const path = "/etcdserverpb.Lease/LeaseTimeToLive";

export function timeToLiveHandler(
  upstream: Upstream,
  namespace: Namespace | undefined,
): RawUnaryHandler {
  if (namespace === undefined) return unaryRelay(upstream, path, { isRead: true });
  return (call, message, start, end) => {
    const ask = async () => {
      const bytes = message.subarray(start, end);
      const reply = LeaseTimeToLiveResponse.decode(
        await upstream.unary(path, bytes, optionsFor(call, true)),
      );
      const keys = reply.keys
        .filter((key) => namespace.has(key))
        .map((key) => namespace.strip(key));
      return LeaseTimeToLiveResponse.encode({ ...reply, keys }).finish();
    };
    answerWith(call, ask());
  };
}
