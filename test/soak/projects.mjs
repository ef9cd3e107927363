// The soak tests, which run real processes under load for minutes or hours.
import { suiteProject } from "../../tools/test/project.mjs";

export default [
  suiteProject("soak", {
    include: ["test/soak/*.test.mjs"],
    sequence: { groupOrder: 40 },
  }),
];
