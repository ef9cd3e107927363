// Lists the tests that cannot run on Windows, with the reasons. vitest.config.ts omits whole
// files, and skip-posix.mjs skips single tests.
import { kindOf } from "./kinds.mjs";

/** The process tests that use neither a shell nor signals. */
const portableProcessTests = ["tools/docs/", "tools/source-checks."];

/** For each reason, the start of a file's path and then parts of test titles. No title means all. */
export const posixTests = {
  "they need Unix sockets": [
    ["src/io/net/socket-folder.", "sockets of a deep directory"],
    ["src/rpc/grpc-js/connections.", "fails without a server"],
    ["src/rpc/http2/listener.", "serves on a Unix socket"],
    ["src/scheduler/worker/agent-link.", "resends readiness"],
  ],
  "they need file modes, symbolic links or names that Windows forbids": [
    ["src/cli/worker/deploy-action.process.", "refuses bad input", "keeps the link"],
    ["src/io/archive/pack-directory.", "a tree survives", "the archive ignores times"],
    ["src/io/archive/pack-directory.", "makes an absolute link"],
    ["src/io/archive/unpack-archive.", "unpacks files, executable bits", "no combination of paths"],
    ["src/rpc/grpc/schema/proto-source.", "loads a file once"],
    ["src/store/config/file-reloader.", "retargeted symlink"],
    ["src/store/config/sources/file-formats.", "unless that exact directory exists"],
    ["src/store/config/tls/server-tls.", "--auto-tls generates a certificate once"],
  ],
  "they replace or remove a file that is open": [
    ["src/io/log/rotating-file."],
    ["src/io/disk/gradual-remover."],
    ["test/micro/no-silent-loss.", "keeps a record that replaces an expired one"],
  ],
  "they expect POSIX paths or commands": [
    ["src/cli/context/tool-name.", "finds the command name"],
    ["src/cli/worker/import-action."],
    ["src/cli/worker/import-input."],
    ["src/rpc/grpc/schema/load-proto.", "names a missing or malformed file"],
    ["src/scheduler/agent/directory/orphan-reaper.", "kills a process that left"],
    ["src/scheduler/agent/assignment/worker-channel.", "ignores invalid messages"],
    ["src/store/member/disk/disk-health."],
    [
      "src/store/member/snapshot/member-snapshots.",
      "a crash at any step",
      "that no database holds",
    ],
    ["src/store/storage/lsm/corruption.", "detects a flipped bit"],
    ["src/store/wal/wal.", "reports a truncated or missing segment"],
  ],
  "they need a boot ID": [["src/micro/store/file-store.", "when the wall clock jumps"]],
};

/** Returns why a test needs POSIX, or undefined. Without a title, it answers for the whole file. */
export function posixReason(path, title = "") {
  if (kindOf(path) === "process" && !portableProcessTests.some((start) => path.startsWith(start)))
    return "they start programs through /bin/sh and control them with signals";
  const matches = ([start, ...titles]) =>
    path.startsWith(`${start}test.`) &&
    (titles.length === 0 || titles.some((part) => title.includes(part)));
  return Object.keys(posixTests).find((reason) => posixTests[reason].some(matches));
}
