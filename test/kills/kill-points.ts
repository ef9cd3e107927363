// Tests a command against a kill at every step, without starting a process for each.
//
// A killed process runs no cleanup, so it leaves exactly what its files and its bucket held at that
// moment. The command therefore runs once, and both are copied before every disk operation, before
// every S3 request and at the end. The copy before one step is also the state in which the previous
// step took effect but was never acknowledged. Reads change nothing, so equal copies count once.
// Each copy is then put back under the same paths, and the command is repeated on it.

import { expect } from "vitest";
import { runCommandLine } from "../../src/cli/cli.ts";
import { testIo } from "../../src/cli/testing/test-io.ts";
import type { MockS3 } from "../../src/operations/backup/s3/testing/mock-s3.ts";
import { interceptDisk } from "./disk-steps.ts";
import { type FileTree, isSameTree, readTree, writeTree } from "./file-tree.ts";

export interface KillTest {
  /** The directory that holds everything that the command writes. */
  readonly root: string;
  readonly s3?: MockS3;
  /** The test fails with fewer distinct states, because the interception must have missed steps. */
  readonly minPoints: number;
  /** Tries only the middle state. */
  readonly isShort: boolean;
  /** Tries only every nth state, and those before and after each change to the bucket. */
  readonly stride?: number;
  run(): Promise<unknown>;
  /**
   * Checks what the kill left, repeats the command and checks the result. `reset` puts the files
   * back as the kill left them.
   */
  afterKill(reset: () => void): Promise<void>;
}

interface KillPoint {
  readonly nextStep: string;
  readonly tree: FileTree;
  readonly objects: MockS3["objects"];
  readonly uploads: MockS3["uploads"];
}

export async function killAtEveryStep(test: KillTest): Promise<void> {
  const { root, s3, stride = 1 } = test;
  const points = await recordKillPoints(test);
  expect(points.length, "the number of kill points").toBeGreaterThanOrEqual(test.minPoints);
  using _withoutSyncs = interceptDisk(root, () => {});
  const failures: string[] = [];
  for (const [index, { nextStep, tree, objects, uploads }] of points.entries()) {
    const steps = [points[index - 1]?.nextStep ?? "", nextStep];
    const isSampled = index % stride === 0 || steps.some(changesBucket);
    if (test.isShort ? index !== points.length >> 1 : !isSampled) continue;
    const reset = () => writeTree(root, tree);
    reset();
    if (s3) Object.assign(s3, { objects: new Map(objects), uploads: copyUploads(uploads) });
    await test.afterKill(reset).catch((error: Error) => {
      failures.push(`Kill ${index + 1} of ${points.length}, before ${nextStep}: ${error.message}`);
    });
  }
  if (failures.length > 0) expect.fail(failures.join("\n"));
}

async function recordKillPoints({ root, s3, run }: KillTest): Promise<KillPoint[]> {
  const points: KillPoint[] = [];
  let mayHaveHiddenChange = false;
  const record = (nextStep: string): undefined => {
    const last = points.at(-1);
    const tree = readTree(root, last?.tree);
    if (last && !mayHaveHiddenChange && isSameTree(last.tree, tree)) points.pop();
    const uploads = copyUploads(s3?.uploads ?? new Map());
    points.push({ nextStep, tree, objects: new Map(s3?.objects), uploads });
    // A comparison of the files' contents does not reveal the effect of these steps.
    mayHaveHiddenChange = nextStep.startsWith("utimes ") || changesBucket(nextStep);
  };
  using _interception = interceptDisk(root, record);
  if (s3) s3.fault = ({ operation, key }) => record(`S3 ${operation} ${key}`);
  await run();
  if (s3) s3.fault = () => undefined;
  record("the exit");
  return points;
}

function changesBucket(step: string): boolean {
  return /^S3 (?!get|list|uploads)/.test(step);
}

function copyUploads(uploads: MockS3["uploads"]): MockS3["uploads"] {
  return new Map([...uploads].map(([id, upload]) => [id, { ...upload, parts: [...upload.parts] }]));
}

/** Runs a `portal` command in this process. Resolves to its output, or rejects with its errors. */
export async function portal(...words: string[]): Promise<string> {
  const { io, out, err } = testIo();
  if ((await runCommandLine(words, io)) === 0) return out();
  throw new Error(`portal ${words.join(" ")} failed: ${err()}`);
}
