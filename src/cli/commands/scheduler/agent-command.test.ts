import { expect, test, vi } from "vitest";
import { stopLeftovers } from "../../../scheduler/agent/stop-leftovers.ts";
import { runCommandLine } from "../../cli.ts";
import { testIo } from "../../testing/test-io.ts";

vi.mock("../../../scheduler/agent/stop-leftovers.ts");

test("--stop-leftovers fails only if a process has survived", async () => {
  const stop = vi.mocked(stopLeftovers);
  const { io, out } = testIo();
  const run = () => runCommandLine(["agent", "--stop-leftovers"], { ...io, stderr: io.stdout });
  stop.mockResolvedValue(true);
  expect([await run(), out()]).toEqual([0, ""]);
  stop.mockResolvedValue(false);
  expect([await run(), out()]).toEqual([1, expect.stringContaining("has survived")]);
});
