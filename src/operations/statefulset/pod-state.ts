// The state that each pod reports at GET /statefulset on its peer port. The endpoint is read-only:
// no pod can ask for a membership change. Pods of different versions exchange this format during an
// upgrade, so fields may be added but not changed.

import { errorText } from "../../base/error-text.ts";
import type { PeerHttpReply } from "../../store/peer/peer-listener.ts";
import type { PeerNetwork } from "../../store/server/peer-network.ts";
import type { PodNames } from "./pod-names.ts";

export const podStatePath = "/statefulset";
const probeTimeoutMs = 2000;

/** A volume without a usable member. "removed" means that it holds the data of a former member. */
export type VacantVolume = "empty" | "removed";

export type PodState =
  | { readonly kind: VacantVolume }
  /** The pod is opening its volume, which may hold data. */
  | { readonly kind: "starting" }
  | {
      readonly kind: "member";
      readonly clusterId: bigint;
      readonly memberId: bigint;
      /** The current members. Only the leader reports them, after a linearizable read. */
      readonly roster?: readonly RosterEntry[] | undefined;
    }
  | { readonly kind: "unreachable"; readonly reason: string };

export interface RosterEntry {
  readonly memberId: bigint;
  readonly peerUrls: readonly string[];
  /** True for a learner that has never received an entry, so an empty pod may take its id. */
  readonly isUnclaimed: boolean;
}

/** The states of pods, by ordinal. */
export type PodStates = ReadonlyMap<number, PodState>;

export function podStateReply(peerUrl: string, state: PodState): PeerHttpReply {
  const body = JSON.stringify({ peerUrl, ...state }, (_, value: unknown) =>
    typeof value === "bigint" ? value.toString(16) : value,
  );
  return { status: 200, headers: { "content-type": "application/json" }, body };
}

/** Decodes the reply of the pod at `peerUrl`. Throws if it is malformed or comes from another pod. */
export function parsePodState(peerUrl: string, text: string): PodState {
  const { peerUrl: sender, ...state } = JSON.parse(text, (key, value: unknown) =>
    key === "clusterId" || key === "memberId" ? BigInt(`0x${value}`) : value,
  ) as PodState & { readonly peerUrl: unknown };
  // A stale DNS record can point to an address that now belongs to another pod.
  if (sender !== peerUrl) throw new Error(`its address belongs to ${JSON.stringify(sender)}`);
  if (!["empty", "removed", "starting", "member"].includes(state.kind))
    throw new Error(`it reports the unknown state ${JSON.stringify(state.kind)}`);
  return state;
}

/** Asks the pods other than this one for their states. Never rejects. */
export async function probePods(
  ordinals: readonly number[],
  names: PodNames,
  network: Pick<PeerNetwork, "get">,
): Promise<Map<number, PodState>> {
  const probe = async (ordinal: number): Promise<[number, PodState]> => {
    try {
      const url = names.peerUrlOf(ordinal);
      const { status, body } = await network.get(url, podStatePath, probeTimeoutMs);
      if (status !== 200)
        throw new Error(`status ${status}: ${body.toString("utf8", 0, 200).trim()}`);
      return [ordinal, parsePodState(url, body.toString())];
    } catch (error) {
      return [ordinal, { kind: "unreachable", reason: errorText(error) }];
    }
  };
  const others = [...new Set(ordinals)].filter((ordinal) => ordinal !== names.own);
  return new Map(await Promise.all(others.map(probe)));
}
