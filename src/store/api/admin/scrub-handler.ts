// Serves Maintenance.Scrub. Damage ends the replica and its connections in the same turn in which it
// is found, so this is a raw handler, which can still reply at that moment.

import { listenForAbort, stopListening } from "../../../base/async/abort.ts";
import type { RawUnaryHandler } from "../../../rpc/grpc/server-types.ts";
import { EtcdErrors } from "../../../wire/errors.ts";
import { ScrubResponse } from "../../../wire/generated/rpc.ts";
import type { Replica } from "../../member/replica/replica.ts";
import { failWith, refuse } from "../failed-calls.ts";

/** `ended` aborts when the member stops serving from `replica`, with any failure as its reason. */
export function scrubHandler(replica: Pick<Replica, "scrub">, ended: AbortSignal): RawUnaryHandler {
  return (call) => {
    const reply = (result: ScrubResponse) =>
      call.replyParts([ScrubResponse.encode(result).finish()]);
    const onEnded = () => {
      const { finding } = ended.reason as { readonly finding?: string };
      if (finding === undefined) refuse(call, EtcdErrors.stopped);
      else reply({ files: 0, bytes: 0, findings: [finding] });
    };
    if (ended.aborted) return onEnded();
    listenForAbort(ended, onEnded);
    const cancelled = new AbortController();
    call.onCancel = () => cancelled.abort();
    void replica
      .scrub(cancelled.signal)
      .then(
        (result) => ended.aborted || reply(result),
        (error: unknown) => ended.aborted || failWith(call, error),
      )
      .finally(() => stopListening(ended, onEnded));
  };
}
