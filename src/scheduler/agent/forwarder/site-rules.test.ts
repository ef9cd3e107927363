import { expect, test } from "vitest";
import type { EndpointRecord } from "../../shared/model/endpoint-records.ts";
import type { Site } from "../../shared/model/site.ts";
import { siteRules } from "./site-rules.ts";

function recordOf(site: Site, more: Partial<EndpointRecord> = {}): EndpointRecord {
  const place = { machine: "here", host: "10.0.0.1", keys: [] };
  return { ...place, generation: 1, fencingToken: 1, state: "ready", site, ...more };
}

const rulesOf = (...records: EndpointRecord[]) => siteRules(records, "here");

test("a site without these settings has no rules", () => {
  expect(rulesOf(recordOf({ domains: ["a.test"], compress: false }))).toBeUndefined();
  expect(rulesOf()).toBeUndefined();
});

test.each([
  ["192.0.2.1", "198.51.100.1", "https", "192.0.2.1 http"],
  ["10.0.0.1", "198.51.100.9, 198.51.100.1", "https", "198.51.100.1 https"],
  ["10.0.0.1", "198.51.100.9,198.51.100.1, 10.1.1.1", "https, http", "198.51.100.1 http"],
  ["2001:db8::1", "2001:db8::2, 2001:db8::3", "", "2001:db8::3 http"],
  ["::ffff:10.0.0.1", "198.51.100.1", "", "198.51.100.1 http"],
  ["10.0.0.1", "198.51.100.9, 198.51.100.1:5678, 10.1.1.1:80", "", "198.51.100.1 http"],
  ["10.0.0.1", "[2001:db8::2]:5678", "", "2001:db8::2 http"],
  ["10.0.0.1", "", "https", "10.0.0.1 https"],
  ["10.0.0.1", "198.51.100.9, <script>", "ftp", "10.0.0.1 http"],
  ["", "198.51.100.9", "https", " http"],
])("the peer %j with the claims %j and %j stands for %j", (address, list, proto, expected) => {
  const rules = rulesOf(recordOf({ trustedProxies: ["10.0.0.0/8", "2001:db8::1"] }));
  const visitor = rules?.visitor({ address, scheme: "http" }, list, proto);
  expect(`${visitor?.address} ${visitor?.scheme}`).toBe(expected);
});

test.each([
  ["WWW.a.test.:8443", "https", "https://a.test:8443/b?c"],
  ["old.test:8080", "http", "https://a.test/b?c"],
  ["a.test", "https", undefined],
])("a request for %s over %s is redirected to %s", (host, scheme, location) => {
  const site = { domains: ["a.test", "b.test"], redirects: ["www.a.test", "http://old.test"] };
  expect(rulesOf(recordOf(site))?.answer(host, "/b?c", scheme)?.headers.Location).toBe(location);
});

test("files come from the newest ready generation, and from this machine if it has them", () => {
  const site = { static: { "/static": "out" } };
  const old = recordOf(site, { files: "old" });
  const here = recordOf(site, { files: "new", generation: 2 });
  const there = { ...here, machine: "there" };
  const headers = (...records: EndpointRecord[]) =>
    rulesOf(...records)?.answer("a.test", "/static/a", "http")?.headers;
  expect(headers(old, { ...here, state: "unready" })).toEqual({ "Portal-Files": "old" });
  expect(headers(old, there)).toEqual({ "Portal-Files": "new" });
  expect(rulesOf(old, there)?.remoteCopy).toBe(there);
  expect(rulesOf(there, here)?.remoteCopy).toBeUndefined();
  expect(headers(there, here, old)).toEqual({ "Portal-Files": "new" });
  expect(headers({ ...here, state: "unready" })).toEqual({ "Portal-Files": "new" });
  expect(rulesOf(old)?.answer("a.test", "/statics", "http")).toBeUndefined();
});

test("maintenance has a default page, which also replaces static files", () => {
  const site = { static: { "/": "out" } };
  const closed = recordOf(site, { generation: 0, state: "unready", maintenance: "" });
  const answer = rulesOf(recordOf(site, { files: "a" }), closed)?.answer("a.test", "/", "http");
  expect(answer).toMatchObject({ status: 503, headers: { "Retry-After": "60" } });
  expect(answer?.body).toContain("Down for maintenance");
});
