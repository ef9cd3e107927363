// `npm run lint:workflows` checks .github/workflows with actionlint, which passes the scripts in them
// to ShellCheck. It installs both programs from conda-forge.
import { join } from "node:path";
import { condaPrograms } from "../test/deploy/conda.mjs";
import { fail, run, say } from "./support.mjs";

const programs = condaPrograms({ actionlint: "1.7.12", shellcheck: "0.11.0" });
const shellcheck = `-shellcheck=${join(programs, "shellcheck")}`;
const { status } = await run(join(programs, "actionlint"), [shellcheck]);
if (status !== 0) fail("actionlint reported the problems above");
say("the workflows pass actionlint");
