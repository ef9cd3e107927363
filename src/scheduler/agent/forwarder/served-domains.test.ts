import { expect, test } from "vitest";
import { placeholderRecord } from "../../shared/model/endpoint-records.ts";
import { ServedDomains } from "./served-domains.ts";

function route(agent: string, worker: string, state: "ready" | "unready") {
  const record = { ...placeholderRecord, state, site: { domains: [`${worker}.test`] } };
  return { id: `${agent}/${worker}`, agent, worker, record };
}

test("an agent can serve alone if any domain has a ready instance there", () => {
  const domains = new ServedDomains();
  const serving = () => ["one", "two"].filter((agent) => domains.hasInstanceOn(agent));
  domains.update([route("one", "blog", "ready"), route("two", "shop", "ready")]);
  expect(serving()).toEqual(["one", "two"]);
  domains.update([route("one", "blog", "unready")]);
  expect(serving()).toEqual(["two"]);
});
