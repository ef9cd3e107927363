import { expect, test } from "vitest";
import { summarizeResponse } from "./summarize-response.ts";

const secret = "s3cret&key";
const summarize = (headers: string, body: string, isComplete = true) =>
  summarizeResponse(
    Buffer.from(`HTTP/1.1 500 Error\r\n${headers}\r\n${body}`).toString("latin1"),
    isComplete,
    (text) => text.replaceAll(secret, "***"),
  );

test.each([
  ["an empty body", "", "", ""],
  ["text", "", "\nGröße fehlt\r\nat line 3", ': "Größe fehlt"'],
  ["a redirect", "Location: https://a.test/\r\n", "Moved", ', a redirect to "https://a.test/"'],
  ["compressed bytes", "Content-Encoding: gzip\r\n", "\x1f", ""],
  ["control characters", "", "\x1b[2J", ': "\\x1b[2J"'],
  [
    "a page",
    "",
    "<!DOCTYPE html>\n<title>DisallowedHost\n at /</title><style>a{}</style><p>Invalid &#x27;a&#x27;",
    `: "DisallowedHost at / Invalid 'a'"`,
  ],
])("summarizes %s", (_, headers, body, expected) => {
  expect(summarize(headers, body)).toBe(expected);
});

test("no part of a secret is shown", () => {
  const chunks = "7\r\nbad s3c\r\n7\r\nret&key\r\n0\r\n\r\n";
  expect(summarize("Transfer-Encoding: chunked\r\n", chunks)).toBe(': "bad ***"');
  expect(summarize("", "<p>bad s3cret&amp;key</p>")).toBe(': "bad ***"');
  expect(summarize("", `${"a".repeat(155)}${secret} and more`)).toMatch(/a\*\*\* a\.\.\."$/);
  expect(summarize("", "bad s3cr", false)).toBe(': "bad"');
  expect(summarize(`Location: /?key=${secret}\r\n`, "")).toBe(', a redirect to "/?key=***"');
});
