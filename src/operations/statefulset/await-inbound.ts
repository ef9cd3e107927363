// Keeps a pod from becoming ready while its peers cannot connect to it. A replaced pod has a new
// address, and DNS caches serve the old one for a while, but the member catches up at once over its
// outgoing connections. If Kubernetes then replaced the other pods, no member could reach any other.

import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { PeerNetwork } from "../../store/server/peer-network.ts";
import { StatusLog } from "./status-log.ts";

/** This is twice the time for which kubeadm's CoreDNS caches an address. */
const maxWaitMs = 60_000;
const pollIntervalMs = 50;

/** Ignores peers that are down. The wait is limited, so that one faulty peer cannot block the pod. */
export async function awaitInbound(
  network: Pick<PeerNetwork, "outboundOnlyPeers">,
  { clock, log }: { readonly clock: Clock; readonly log: Logger },
  signal: AbortSignal,
): Promise<void> {
  const status = new StatusLog("refusing clients until the peers can reach this pod", log, clock);
  const deadlineMs = clock.now() + maxWaitMs;
  while (!signal.aborted) {
    const peers = network.outboundOnlyPeers();
    if (peers.length === 0) return;
    const reason = `no connection has arrived from ${peers.map((id) => id.toString(16)).join(", ")}`;
    if (clock.now() >= deadlineMs) {
      const hint = "Check the pod's DNS name and the network policies.";
      return log.warn("serving although a peer cannot reach this pod", { reason, hint });
    }
    status.report(reason);
    await delay(clock, pollIntervalMs, signal);
  }
}
