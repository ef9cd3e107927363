import { expect, test } from "vitest";
import { executableHeapFlags, heapFlags, memoryLimitMiB } from "./heap-flags.ts";

const markingFlag = "--concurrent-marking-max-worker-num=1";
const sizesAt = (limitMiB: number, nodeOptions?: string) =>
  heapFlags(limitMiB, nodeOptions)
    .slice(0, -1)
    .map((flag) => Number(flag.split("=")[1]));

test("uses fixed sizes and Node's heap limit when memory is ample", () => {
  const flags = ["--max-semi-space-size=32", "--initial-old-space-size=96", markingFlag];
  expect(heapFlags(Number.POSITIVE_INFINITY)).toEqual(flags);
  expect(heapFlags(4096)).toEqual(flags);
});

test.each([64, 128, 256, 300, 512, 1024, 4095])("fits the heap into a limit of %i MiB", (limit) => {
  const [semi = 0, initial = 0, old = 0] = sizesAt(limit);
  expect(old).toBe(Math.floor(limit / 2));
  expect(initial).toBeLessThan(old);
  expect(old + 3 * semi).toBeLessThan(0.6 * limit);
});

test("leaves out the sizes that NODE_OPTIONS sets", () => {
  expect(sizesAt(256, "--max_old_space_size=200")).toEqual([8, 32]);
  expect(sizesAt(256, "--no-warnings --max-semi-space-size=4")).toEqual([32, 128]);
});

test("the executable overrides its built-in young generation with the user's", () => {
  expect(executableHeapFlags(256)).toEqual(heapFlags(256));
  expect(executableHeapFlags(4096, "--no-warnings --max_semi_space_size=4")).toEqual([
    "--initial-old-space-size=96",
    markingFlag,
    "--max-semi-space-size=4",
  ]);
});

const mebibytes = (count: number) => `${count * 1024 * 1024}\n`;

test.each<[string, string, Record<string, string>, number]>([
  ["cgroup v2 in its own namespace", "0::/\n", { "memory.max": mebibytes(256) }, 256],
  ["cgroup v2 without a limit", "0::/a\n", { "a/memory.max": "max\n" }, Number.POSITIVE_INFINITY],
  [
    "a parent with a lower limit",
    "0::/pod/box\n",
    { "pod/box/memory.max": mebibytes(900), "pod/memory.max": mebibytes(300) },
    300,
  ],
  [
    "cgroup v1 mounted at the container's group",
    "5:cpu,cpuacct:/docker/x\n4:memory:/docker/x\n0::/\n",
    { "memory/memory.limit_in_bytes": mebibytes(512) },
    512,
  ],
  ["a system without cgroups", "", {}, Number.POSITIVE_INFINITY],
])("reads the memory limit of %s", (_, groups, files, limitMiB) => {
  const read = (path: string) =>
    path === "/proc/self/cgroup" ? groups : (files[path.replace("/sys/fs/cgroup/", "")] ?? "");
  expect(memoryLimitMiB(read)).toBe(limitMiB);
});
