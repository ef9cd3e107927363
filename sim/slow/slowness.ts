// The ways in which a cluster can stay slow. None loses a message or makes a disk hang, and each leaves
// enough of the request timeout for every call.

import type { Random } from "../../src/base/random.ts";
import type { Machine } from "../machine.ts";
import type { EventQueue } from "../world/event-queue.ts";
import type { SlowLinks } from "../world/slow-links.ts";

export interface SlownessWorld {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly links: SlowLinks;
  readonly machines: readonly Machine[];
  readonly electionTimeoutMs: number;
}

export interface Slowness {
  /** A slow `follower` may be too slow to take part in an election. */
  readonly affects: "all" | "leader" | "follower";
  /** `severity` is at most 1. */
  begin(world: SlownessWorld, slow: readonly Machine[], severity: number): void;
}

export const slownesses = {
  // A new leader steps down unless a quorum answers within one election timeout.
  distantMembers: { affects: "all", begin: distance(0.9) },
  distantLeader: { affects: "leader", begin: distance(0.8) },
  distantFollower: { affects: "follower", begin: distance(1.3) },
  regions: { affects: "all", begin: spreadOverRegions },
  narrowLinks: { affects: "all", begin: narrowLinks },
  narrowFollower: { affects: "follower", begin: narrowLinks },
  slowDisks: { affects: "all", begin: diskLatency(0.3) },
  slowLeaderDisk: { affects: "leader", begin: diskLatency(0.6) },
  slowFollowerDisk: { affects: "follower", begin: diskLatency(1.2) },
  throttledMembers: { affects: "all", begin: throttle(0.01, 0.2) },
  throttledLeader: { affects: "leader", begin: throttle(0.01, 0.4) },
  pausedFollower: { affects: "follower", begin: throttle(3, 3) },
  everything: {
    affects: "all",
    begin(...parameters) {
      for (const begin of [distance(0.3), narrowLinks, diskLatency(0.1), throttle(0.01, 0.05)])
        begin(...parameters);
    },
  },
} as const satisfies Record<string, Slowness>;

/** Times are in election timeouts, here and below. */
function distance(roundTrip: number): Slowness["begin"] {
  return ({ links, electionTimeoutMs }, slow, severity) => {
    const roundTripMs = severity * roundTrip * electionTimeoutMs;
    links.roundTripMs = (...ends) => (touches(slow, ends) ? roundTripMs : 1);
  };
}

function spreadOverRegions(world: SlownessWorld, slow: readonly Machine[], severity: number): void {
  const places = world.random.pick([
    [0, 0.8],
    [0, 0.2, 0.8],
  ]);
  const placeOf = (name: string) =>
    places[slow.findIndex((one) => one.name === name) % places.length] as number;
  world.links.roundTripMs = (from, to) =>
    1 + Math.abs(placeOf(from) - placeOf(to)) * severity * world.electionTimeoutMs;
}

/** The rate is scaled down like the simulated data, so that a burst of writes takes seconds. */
function narrowLinks({ links }: SlownessWorld, slow: readonly Machine[], severity: number): void {
  links.bytesPerMs = (...ends) => (touches(slow, ends) ? 15 / severity : Number.POSITIVE_INFINITY);
}

function diskLatency(latency: number): Slowness["begin"] {
  return ({ electionTimeoutMs }, slow, severity) => {
    const maxMs = severity * latency * electionTimeoutMs;
    for (const { speed } of slow) Object.assign(speed, { minMs: maxMs / 2, maxMs });
  };
}

function throttle(running: number, paused: number): Slowness["begin"] {
  return ({ queue, random, electionTimeoutMs }, slow, severity) => {
    const pause = (machine: Machine): void => {
      const { life } = machine;
      life.pause();
      queue.schedule(severity * paused * electionTimeoutMs, () => {
        life.resume();
        queue.schedule(running * electionTimeoutMs, () => pause(machine));
      });
    };
    for (const one of slow) queue.schedule(random.float() * electionTimeoutMs, () => pause(one));
  };
}

function touches(slow: readonly Machine[], ends: readonly string[]): boolean {
  return slow.some(({ name }) => ends.includes(name));
}
