import { Command } from "commander";
import { expect, test } from "vitest";
import { addSpecFlags } from "./add-spec-flags.ts";
import { requestOfFlags } from "./spec-flags.ts";

function requestOf(...words: string[]) {
  const flags = addSpecFlags(new Command()).parse(words, { from: "user" }).opts();
  return requestOfFlags("web", ["web"], flags, {}, false);
}

test("--port listens on loopback unless it names a host", () => {
  expect(requestOf("--port", "8080", "--check", "/health")).toEqual({
    name: "web",
    run: { command: ["web"] },
    expose: { port: 8080 },
    checks: { ready: { probe: { http: "/health" } } },
  });
  expect(requestOf("--port", "[::]:80", "--update", "stop-first")).toMatchObject({
    expose: { host: "::", port: 80 },
    update: { order: "stop-first" },
  });
});

test.each(["0", "65536", "http", "80:80:80"])("rejects --port %s", (text) => {
  expect(() => requestOf("--port", text)).toThrow("is not a port from 1 to 65535");
});

test("--domain accepts names as a browser shows them", () => {
  expect(
    requestOf("--domain", "https://Bücher.example./", "--domain", "http://a.test"),
  ).toMatchObject({
    site: { domains: ["xn--bcher-kva.example", "http://a.test"] },
  });
  expect(requestOf("--site", "--port", "80").site).toEqual({});
});
