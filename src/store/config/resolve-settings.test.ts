import { expect, test } from "vitest";
import { localAddressFrom } from "./resolve-settings.ts";

test("picks the first advertised address that other machines can reach", () => {
  expect(localAddressFrom(["http://127.0.0.1:2380", "http://10.0.0.7:2380"])).toBe("10.0.0.7");
  expect(localAddressFrom(["https://[2001:db8::7]:2380"])).toBe("2001:db8::7");
  expect(localAddressFrom(["http://a.example:2380", "http://10.0.0.8:1"])).toBe("10.0.0.8");
  for (const none of [
    "http://localhost:1",
    "http://0.0.0.0:1",
    "http://[::1]:1",
    "http://[::]:1",
  ]) {
    expect(localAddressFrom([none]), none).toBeUndefined();
  }
  expect(localAddressFrom(["unix://localhost:1"])).toBeUndefined();
});
