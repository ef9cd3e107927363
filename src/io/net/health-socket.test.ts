import { expect, test } from "vitest";
import { createLogger } from "../../base/log/logger.ts";
import { runCommandLine } from "../../cli/cli.ts";
import { testIo } from "../../cli/testing/test-io.ts";
import { serveHealthSocket } from "./health-socket.ts";

async function healthcheck(...flags: string[]) {
  const { io, out, err } = testIo();
  const exitCode = await runCommandLine(["healthcheck", "--command-timeout=1m", ...flags], io);
  return `${exitCode} ${out()}${err()}`;
}

// The socket's name is the same for the whole machine, so this is a single test.
test.runIf(process.platform === "linux")(
  "`portal healthcheck` reports the server's checks",
  async () => {
    const lines: string[] = [];
    const log = createLogger(
      { level: "warn", format: "json", write: (line) => lines.push(line), now: Date.now },
      "test",
    );
    let answer = Promise.resolve<string[]>([]);
    const serve = (PORTAL_HEALTHCHECK?: string) =>
      serveHealthSocket({ PORTAL_HEALTHCHECK }, () => answer, log);

    expect(serve()).toBeUndefined();
    expect(await healthcheck()).toMatch(/^1 Error: no member or Transfer answers.*ECONNREFUSED\n/);

    using _server = serve("1");
    expect(await healthcheck()).toBe("0 ready\n");
    answer = Promise.resolve(["a failed", "b failed"]);
    expect(await healthcheck()).toBe("1 Error: the member is not ready: a failed; b failed\n");
    answer = new Promise(() => {});
    expect(await healthcheck("--command-timeout=10ms")).toMatch(/^1 Error: .*timed out\n/);

    using _second = serve("1");
    await expect.poll(() => lines.join()).toContain("cannot answer");
  },
);
