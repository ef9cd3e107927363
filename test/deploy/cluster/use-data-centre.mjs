// The fixture of the test files that run several servers.
import { afterAll, beforeAll } from "vitest";
import { logOnFailure } from "../../support/hooks.mjs";
import { DataCentre } from "./data-centre.mjs";

/** Returns a data centre in `folder` that is open while the suite runs. Failures print its logs. */
export function useDataCentre(folder) {
  const centre = new DataCentre();
  beforeAll(() => centre.open(folder));
  afterAll(() => centre.close());
  logOnFailure(() => centre.logs());
  return centre;
}
