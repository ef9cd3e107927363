import { expect, test, vi } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { trustedPath } from "../../operations/setup/layout.ts";
import type { GlobalOptions } from "./global-options.ts";
import { withServiceClient } from "./service-client.ts";

test.for([
  ["variable", trustedPath, true],
  ["flag", trustedPath, false],
  ["variable", "own-ca.pem", false],
  ["variable", undefined, false],
] as const)(
  "endpoints from a %s with the CA %s follow the members: %s",
  async ([endpointsSource, caFile, follows]) => {
    const clock = new ManualClock();
    const timers = vi.spyOn(clock, "setTimer");
    const globals = { endpointsSource, caFile } as GlobalOptions;
    const withClient = vi.fn((use) => use({}));
    await withServiceClient(
      { globals, withClient },
      "portal-agent",
      { clock, log: silentLogger },
      async () => {},
    );
    expect(timers).toHaveBeenCalledTimes(follows ? 1 : 0);
  },
);
