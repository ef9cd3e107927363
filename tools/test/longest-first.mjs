// Orders test files with the long ones first, so that none runs alone at the end. Files that share
// a process are adjacent, because Vitest reuses a process only if the next file can use it.

import { relative } from "node:path";
import { BaseSequencer } from "vitest/node";
import { withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";

/**
 * V8 collects the whole heap after every 64 MB of buffers, and the heap of a shared process grows with
 * each file that it has run. These tests allocate many buffers, so they run while the heaps are still
 * small.
 */
const bufferTests = [
  "src/scheduler/agent/forwarder/spool.test.ts",
  "src/micro/transport/http-transport.test.ts",
  "src/store/member/open-member.test.ts",
  "src/store/member/repair/log/open-log.test.ts",
  "src/store/storage/compat/copy-lmdb.test.ts",
  "src/operations/salvage/salvage-model.test.ts",
  "src/store/member/repair/database/database-rebuild.test.ts",
  "src/store/member/repair/database/online-repair.test.ts",
  "src/store/member/damage/damage-containment.test.ts",
  "src/store/mvcc/store-steps.property.test.ts",
  "test/fuzz/archive.test.ts",
  "test/long-headers.member.test.ts",
  "src/store/server/member-websockets.member.test.ts",
  "src/store/server/open-streams.member.test.ts",
  "test/grpc-proxy.member.test.ts",
];

/**
 * The long tests are listed by hand, because a fresh clone has no timings. The order alternates
 * tests that mostly wait with CPU-bound ones.
 */
export const longTests = [
  "test/cluster/disasters.",
  "test/cluster/agent.",
  "test/interop/mixed/",
  "test/interop/members/",
  "test/interop/porcupine/",
  "test/security/attacks.",
  "test/scheduler/",
  "test/cluster/failpoints.",
  "test/operate.",
  "test/interop/",
  ...bufferTests,
  "src/cli/backup/backup-cluster.member.test.ts",
  "src/operations/statefulset/start-pod.member.test.ts",
  "sim/cluster.",
  "sim/",
  "test/dashboard/",
  "test/released/",
  "test/cluster/",
];

export class LongestFirst extends BaseSequencer {
  async sort(files) {
    return (await super.sort(files)).sort((a, b) => rankOf(a) - rankOf(b));
  }
}

function rankOf({ moduleId, project }) {
  const rank = longTests.findIndex((start) =>
    withSlashes(relative(root, moduleId)).startsWith(start),
  );
  const offset = project.config.isolate ? 0 : longTests.length + 1;
  return offset + (rank >= 0 ? rank : longTests.length);
}
