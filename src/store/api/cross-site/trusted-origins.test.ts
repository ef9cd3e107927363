import { expect, test } from "vitest";
import { TrustedOrigins } from "./trusted-origins.ts";

const trusted = new TrustedOrigins({
  corsOrigins: ["*", "null", "https://app.example"],
  hostWhitelist: ["*", "Listed.example"],
  advertiseClientUrls: ["http://member.example:2379"],
});

test.each([
  ["https://app.example", "127.0.0.1:2379", false, true],
  ["http://app.example", "127.0.0.1:2379", false, false],
  ["null", "127.0.0.1:2379", false, false],
  ["null", "null", true, false],
  ["", "", false, false],
  ["http://127.0.0.1:2379", "127.0.0.1:2379", false, true],
  ["http://127.0.0.1:3000", "127.0.0.1:2379", false, false],
  ["http://[::1]:2379", "[::1]:2379", false, true],
  ["http://localhost:2379", "localhost:2379", false, true],
  ["http://a.localhost:2379", "a.localhost:2379", false, true],
  ["http://member.example:2379", "member.example:2379", false, true],
  ["https://listed.example", "listed.example", false, true],
  ["http://other.example:2379", "other.example:2379", false, false],
  ["http://notlocalhost:2379", "notlocalhost:2379", false, false],
  ["http://localhost.other.example", "localhost.other.example", false, false],
  ["http://127.0.0.1.other.example", "127.0.0.1.other.example", false, false],
  ["https://other.example", "other.example", true, true],
  ["https://other.example", "other.example", false, false],
  ["http://other.example", "other.example", true, false],
  ["https://other.example", "member.example:2379", true, false],
])("origin %j with host %j and TLS %j is trusted: %j", (origin, host, secure, isTrusted) => {
  expect(trusted.has(origin, host, secure)).toBe(isTrusted);
});
