// Derives the names and peer URLs of all pods of a StatefulSet from those of one pod.

import { ConfigError } from "../../store/config/config-error.ts";

/** Pods with a higher ordinal never become members, which bounds the probes of each round. */
export const maxPods = 9;

export interface PodNames {
  /** The ordinal of this pod. */
  readonly own: number;
  nameOf(ordinal: number): string;
  peerUrlOf(ordinal: number): string;
}

/**
 * Returns the names of the StatefulSet to which the pod `name` belongs. Throws a ConfigError unless
 * the name ends in an ordinal and is the first label of the only peer URL.
 */
export function podNamesOf(
  name: string,
  peerUrls: readonly string[],
): PodNames & { readonly statefulSet: string } {
  const [, statefulSet, ordinal] = /^([a-z0-9-]+)-(0|[1-9]\d*)$/.exec(name) ?? [];
  if (statefulSet === undefined) {
    throw new ConfigError(`--name ${JSON.stringify(name)} is not the name of a StatefulSet's pod`, {
      hint: "Pass the pod's name, such as portal-0.",
    });
  }
  if (Number(ordinal) >= maxPods) {
    throw new ConfigError(`${name} cannot be a member: a cluster has at most ${maxPods} pods`, {
      hint: `Scale the StatefulSet to ${maxPods} replicas or fewer.`,
    });
  }
  const [, scheme, label, rest] = /^(https?):\/\/([^.:]+)([.:].*)$/.exec(peerUrls[0] ?? "") ?? [];
  if (peerUrls.length !== 1 || label !== name) {
    throw new ConfigError(
      `--initial-advertise-peer-urls must be one URL whose host name starts with ${name}`,
      { hint: `Use the headless service, as in http://${name}.SERVICE.NAMESPACE.svc:2380.` },
    );
  }
  return {
    statefulSet,
    own: Number(ordinal),
    nameOf: (other) => `${statefulSet}-${other}`,
    peerUrlOf: (other) => `${scheme}://${statefulSet}-${other}${rest}`,
  };
}

/** Returns the ordinals of the pods that can be members in a StatefulSet of the given size. */
export function ordinalsOf(replicas: number): number[] {
  return Array.from({ length: Math.min(replicas, maxPods) }, (_, ordinal) => ordinal);
}

/** Returns the ordinal of a member's pod, or undefined if it runs outside the StatefulSet. */
export function ordinalOf(names: PodNames, peerUrls: readonly string[]): number | undefined {
  return ordinalsOf(maxPods).find((ordinal) => peerUrls.includes(names.peerUrlOf(ordinal)));
}
