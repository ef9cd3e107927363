import { expect, test } from "vitest";
import { domainsOf, siteSchema } from "./site.ts";

test.each([
  "{env.HOME}.example",
  "*.example.com",
  "10.0.0.1",
  "a.example:80",
  "a.example/b",
  "A.example",
  "a..example",
  "a.example\n",
  "http://",
  "",
])("rejects the domain %j", (domain) => {
  expect(siteSchema.safeParse({ domains: [domain] }).success).toBe(false);
});

test("a domain has TLS unless it starts with http://", () => {
  const site = siteSchema.parse({ domains: ["1.xn--p1ai", "http://localhost"] });
  expect(domainsOf(site).map(({ address }) => address)).toEqual([
    "https://1.xn--p1ai",
    "http://localhost",
  ]);
});
