// Type declarations for disasters.mjs.

import type { Cluster } from "./cluster.mjs";
import type { Seeded } from "./seeded.mjs";

export type DisasterName =
  | "killLeader"
  | "killFollower"
  | "killMajority"
  | "killAll"
  | "stopLeaderGracefully"
  | "pauseLeader"
  | "pauseFollower"
  | "pauseAll"
  | "slowDiskOfLeader"
  | "slowDiskOfFollower"
  | "crashAtFailpoint"
  | "stallLeader"
  | "partitionLeader"
  | "partitionMinority"
  | "oneWayAtLeader"
  | "ring"
  | "slowNetwork"
  | "moveLeader"
  | "replaceMember";

export const disasters: Readonly<
  Record<DisasterName, (cluster: Cluster, random: Seeded, durationMs: number) => Promise<void>>
>;

export function injectDisasters(
  cluster: Cluster,
  names: readonly DisasterName[],
  random: Seeded,
  options: {
    readonly durationMs?: number;
    readonly calmMs?: number;
    readonly onStep?: (name: string) => void;
  },
): Promise<void>;
