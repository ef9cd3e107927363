// Names the program and release that a member runs. The version in a member's status cannot do that,
// because Portal reports there the version of etcd's API, by which etcd's clients choose their features.

import type { RepairReport } from "./repair-report.ts";

/** Earlier releases do not report their number. */
const earlierPortal = "Portal <0.6.0";
/** A member's text is shown only if it looks like a version. */
const versionPattern = /^\d[\w.+-]{0,39}$/;

/** Returns a name such as "Portal 0.6.0". Only Portal serves such a report. */
export function releaseInReport({ release }: RepairReport): string | undefined {
  return release === undefined ? earlierPortal : named("Portal", release);
}

/** Returns a name such as "etcd 3.7.3", or undefined if the metrics are not a member's. */
export function releaseInMetrics(metrics: string): string | undefined {
  const labelOf = (name: string) =>
    new RegExp(`^${name}\\{\\w+="(.*)"\\} 1$`, "m").exec(metrics)?.[1];
  const [own, etcd] = [labelOf("portal_build_info"), labelOf("etcd_server_version")];
  if (own !== undefined) return named("Portal", own);
  if (etcd === undefined) return undefined;
  // Portal puts the version of Node.js there.
  return labelOf("etcd_server_go_version")?.startsWith("go") ? named("etcd", etcd) : earlierPortal;
}

function named(program: string, version: string): string | undefined {
  return versionPattern.test(version) ? `${program} ${version}` : undefined;
}
