import { describe, expect, it } from "vitest";
import { CheckedServiceConfig, type ServiceConfig } from "./service-config.ts";

const method = (path: string) => {
  const [, service = "", name = ""] = path.split("/");
  return { path, service, name, kind: "unary" as const };
};

describe("service config", () => {
  it("applies the most specific entry to a method", () => {
    const config = new CheckedServiceConfig(
      JSON.stringify({
        methodConfig: [
          { name: [{}], timeout: "3s" },
          { name: [{ service: "a.B" }], timeout: "0.25s", waitForReady: true },
          { name: [{ service: "a.B", method: "C" }], maxRequestMessageBytes: "100" },
        ],
        somethingNew: 1,
      }),
    );
    expect(config.rulesFor(method("/x.Y/Z"))?.timeoutMs).toBe(3_000);
    expect(config.rulesFor(method("/a.B/D"))).toMatchObject({ timeoutMs: 250, waitForReady: true });
    expect(config.rulesFor(method("/a.B/C"))).toMatchObject({
      timeoutMs: undefined,
      maxSendBytes: 100,
    });
    expect(new CheckedServiceConfig({}).rulesFor(method("/x.Y/Z"))).toBeUndefined();
  });

  it("caps maxAttempts at five", () => {
    const hedgingPolicy = { maxAttempts: 50 };
    const config = new CheckedServiceConfig({ methodConfig: [{ name: [{}], hedgingPolicy }] });
    expect(config.rulesFor(method("/x.Y/Z"))?.attemptPolicy).toMatchObject({ maxAttempts: 5 });
  });

  it("names the invalid field and the expected value", () => {
    const retryPolicy = {
      maxAttempts: 3,
      initialBackoff: "1s",
      maxBackoff: "2s",
      backoffMultiplier: 2,
      retryableStatusCodes: ["UNAVAILABLE"],
    };
    const one = (config: object) => ({ methodConfig: [{ name: [{}], ...config }] });
    const wrong: [unknown, string][] = [
      ["{", "it is not valid JSON"],
      [[], "it must be an object"],
      [{ methodConfig: {} }, "methodConfig is {}, but must be a list"],
      [one({ timeout: 5 }), 'methodConfig[0].timeout is 5, but must be a duration such as "1.5s"'],
      [one({ timeout: "s" }), "methodConfig[0].timeout is"],
      [one({ waitForReady: "yes" }), "must be true or false"],
      [one({ retryPolicy: { ...retryPolicy, maxAttempts: 1 } }), "an integer of at least 2"],
      [one({ retryPolicy: { ...retryPolicy, initialBackoff: "0s" } }), "a positive duration"],
      [one({ retryPolicy: { ...retryPolicy, maxBackoff: undefined } }), "maxBackoff is missing"],
      [one({ retryPolicy: { ...retryPolicy, retryableStatusCodes: [] } }), "at least one status"],
      [
        one({ retryPolicy: { ...retryPolicy, retryableStatusCodes: ["NO"] } }),
        '"NO", which is not a status code',
      ],
      [one({ retryPolicy, hedgingPolicy: { maxAttempts: 2 } }), "cannot be combined with"],
      [{ methodConfig: [{ name: [{ method: "a" }] }] }, "name[0].method requires a service"],
      [{ methodConfig: [{ name: [{}, {}] }] }, "duplicates the name in another entry"],
      [{ retryThrottling: { maxTokens: 0, tokenRatio: 1 } }, "retryThrottling.maxTokens is 0"],
      [{ loadBalancingConfig: [{}] }, "loadBalancingConfig[0] must have exactly one property"],
    ];
    for (const [config, text] of wrong) {
      expect(() => new CheckedServiceConfig(config as ServiceConfig)).toThrow(text);
    }
  });
});
