// Checks that no single fault costs etcd's Go client a lease, or makes it wait more than 3 s. Only
// a write in flight on a member that is cut off may wait for the request timeout.
import { test } from "vitest";
import { expectUnnoticed } from "./expect-unnoticed.mjs";
import { faults } from "./faults.mjs";

test.for(Object.keys(faults))("clients are served despite the fault: %s", (name, context) =>
  expectUnnoticed(name, context),
);
