import { mkdtempSync, readFileSync, renameSync, rmSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import { FileSink } from "./file-sink.ts";
import { RetryingFile } from "./retrying-file.ts";

const rotation = {
  maxBytes: 1000,
  maxAgeDays: 0,
  maxBackups: 0,
  isLocalTime: false,
  isCompressed: false,
};

function setUp() {
  const folder = mkdtempSync(join(tmpdir(), "portal-log-"));
  const [path, clock, onFailure] = [join(folder, "a.log"), new ManualClock(), vi.fn()];
  const file = new RetryingFile({ path, rotation }, { clock, onFailure });
  onTestFinished(() => {
    vi.restoreAllMocks();
    file.close();
    rmSync(folder, { recursive: true });
  });
  return { path, clock, onFailure, file };
}

test.each<[string, (path: string) => void, string]>([
  ["kept", () => {}, "one\ntwo\n"],
  ["deleted", rmSync, "two\n"],
  ["truncated", truncateSync, "two\n"],
])(
  "a write that fills the disk halfway leaves whole lines in a file that is %s",
  async (_, free, expected) => {
    const { path, clock, onFailure, file } = setUp();
    const { write } = FileSink.prototype;
    vi.spyOn(FileSink.prototype, "write").mockImplementationOnce(async function (
      this: FileSink,
      bytes,
    ) {
      await write.call(this, bytes.subarray(0, 6));
      throw new Error("ENOSPC");
    });
    const writing = file.write(Buffer.from("one\ntwo\n"));
    await expect.poll(() => onFailure).toHaveBeenCalledOnce();
    free(path);
    clock.advance(1000);
    await writing;
    expect(readFileSync(path, "utf8")).toBe(expected);
  },
);

test("a file that another program has moved is created again for the next write", async () => {
  const { path, file } = setUp();
  await file.open();
  await file.write(Buffer.from("one\n"));
  renameSync(path, `${path}.1`);
  await file.write(Buffer.from("two\n"));
  expect(readFileSync(path, "utf8")).toBe("two\n");
});
