// Runs `npm run soak` for two minutes, or for --minutes, which is enough to find fast leaks.
import { run } from "../../tools/support.mjs";

const { status } = await run(process.execPath, [
  "test/soak/run.mjs",
  "--minutes",
  "2",
  ...process.argv.slice(2),
]);
process.exit(status);
