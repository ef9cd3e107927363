import { expect, test } from "vitest";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { redactSecrets } from "./redact-secrets.ts";

test("values that are too short to be secret do not garble the text", () => {
  const environment = { WORKERS: "1", DEBUG: "off", MARK: "<>", KEY: "7310" };
  const secrets = Object.fromEntries(Object.keys(environment).map((it) => [it, `secrets/${it}`]));
  const spec = workerSpecSchema.parse({ name: "shop", run: { shell: "a" }, secrets });
  const text = "loader:1521:14 off %3C%3E";
  expect(redactSecrets(`${text} 7310`, { spec, environment })).toBe(`${text} ***`);
});
