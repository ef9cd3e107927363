import { expect, test } from "vitest";
import { placeholderRecord } from "../../shared/model/endpoint-records.ts";
import { ServedDomains } from "./served-domains.ts";

function route(agent: string, worker: string, runsOn?: boolean) {
  const site = { domains: [`${worker}.test`] };
  const record = { ...placeholderRecord, state: "ready" as const, site, runsOn };
  return { id: `${agent}/${worker}`, agent, worker, record };
}

test("an agent needs no other machine only if every domain has a lasting instance there", () => {
  const domains = new ServedDomains();
  const selfContained = () => ["one", "two"].filter((agent) => domains.areSelfContained(agent));
  domains.update([route("one", "blog", true)]);
  expect(selfContained()).toEqual(["one"]);
  domains.update([route("one", "shop"), route("two", "shop", true)]);
  expect(selfContained()).toEqual([]);
  domains.update([route("one", "shop", true)]);
  expect(selfContained()).toEqual(["one"]);
});
