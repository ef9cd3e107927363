// Portal's own release. It is read once, so that a process still reports its own after an upgrade has
// replaced the package's files.

import { builtVersion } from "./built-version.ts";
import { installation } from "./installation.ts";

export const portalVersion: string =
  builtVersion || JSON.parse(String(installation.read("package.json"))).version;
