// The program behind `StepRunner`. It runs each step that its parent names, and exits when the
// parent disconnects or exits.
import { inspect } from "node:util";

const scenario = import(process.argv[2]);

process.on("disconnect", () => process.exit());
process.on("message", async (title) => {
  try {
    await (await scenario).steps[title]();
    process.send({ hasPassed: true });
  } catch (error) {
    process.send({ error: inspect(error) });
  }
});
