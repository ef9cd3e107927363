import { expect, test } from "vitest";
import { formatAddress, hostOf, parseAddress, parseRemoteAddress, splitScheme } from "./address.ts";

test.each([
  ["db_1.example:1", "db_1.example", 1],
  ["[::1]:65535", "::1", 65_535],
  ["[fe80::1%eth0]:80", "fe80::1%eth0", 80],
  [":0", "", 0],
])("parses and formats %s", (text, host, port) => {
  expect(parseAddress(text)).toEqual({ host, port });
  expect(formatAddress(host, port)).toBe(text);
  expect(hostOf(text)).toBe(host);
});

test.each([
  "",
  "a",
  "a:",
  "a:b",
  "::1:80",
  "[::1",
  "a b:1",
  "a:1/",
  "u@a:1",
  "a:65536",
  "a:0",
  ":1",
])("rejects %j as a remote address", (text) => {
  expect(parseRemoteAddress(text)).toBeTypeOf("string");
});

test("applies a default port, and does not mistake a host for a scheme", () => {
  expect(parseAddress("[::1]", 2379)).toEqual({ host: "::1", port: 2379 });
  const parts = ["HTTP://a:1", "a:1", "unix:/s", "unixs:///s"].map((text) =>
    Object.values(splitScheme(text)),
  );
  expect(parts).toEqual([
    ["http", "a:1"],
    ["", "a:1"],
    ["unix", "/s"],
    ["unixs", "/s"],
  ]);
});
