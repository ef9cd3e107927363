// The global setup of the project `deploy:backup-programs`. It installs the newest restic and sqlite3
// from conda-forge, and puts them first in the PATH of that project's tests.
import { delimiter } from "node:path";
import { condaPrograms } from "./conda.mjs";

export const versions = { restic: "0.18.1", sqlite: "3.53.4" };

export default function setup({ config }) {
  config.env.PATH = condaPrograms(versions) + delimiter + process.env.PATH;
}
