// Controls whether a directory's files are in the kernel's page cache.
//
// A virtual machine may reclaim its page cache at any time, even with memory to spare. Pages that a
// process has mapped, as etcd maps its database, outlast those that it reads. A row would then compare
// reads from memory with reads from the disk, so sections load every server's files before they measure.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

export function loadFiles(directory) {
  forEachFile(directory, ["cat", "{}"]);
}

/**
 * Returns a function that loads the files of running members again, if the kernel has reclaimed pages
 * since its last call. It skips the WAL, from which no request reads.
 */
export function fileReloader(directory) {
  let seen;
  return () => {
    if (seen === reclaimedPages()) return;
    seen = reclaimedPages();
    forEachFile(directory, ["cat", "{}"], ["-not", "-path", "*/wal/*"]);
  };
}

/** Returns the number of pages that the kernel has reclaimed, or NaN if it does not count them. */
export function reclaimedPages() {
  return Number(/^pgsteal_file (\d+)/m.exec(readFileSync("/proc/vmstat", "utf8"))?.[1]);
}

/** Evicts the files, except for pages that a process has mapped. */
export function evictFiles(directory) {
  forEachFile(directory, ["dd", "if={}", "iflag=nocache", "count=0"]);
}

/** A running member may delete a file at any time, so the command's status is ignored. */
function forEachFile(directory, command, tests = []) {
  const words = [
    directory,
    "-ignore_readdir_race",
    "-type",
    "f",
    ...tests,
    "-exec",
    ...command,
    ";",
  ];
  execFileSync("find", words, { stdio: "ignore" });
}
