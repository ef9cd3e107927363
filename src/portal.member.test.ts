import { expect, test } from "vitest";
import { Portal } from "./portal.ts";
import { ConfigError } from "./store/config/config-error.ts";

test("rejects an invalid flag value with a ConfigError that names the flag", async () => {
  const starting = Portal.start({ memory: true, flags: { "max-wals": "many" } });
  await expect(starting).rejects.toBeInstanceOf(ConfigError);
  await expect(starting).rejects.toThrow('"many" for --max-wals: it must be a whole number');
});
