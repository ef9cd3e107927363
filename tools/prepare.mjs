// The `prepare` script, which npm, pnpm and yarn run after installing in a clone. For an install
// from a git URL, it is the only opportunity to build. It uses the packages that are already
// installed, except that `npm pack` (--pack) in a bare clone installs them first.
import { buildIfStale, ensureBuilt } from "./build.mjs";
import { fail, hasBuildTools, requireNode, say } from "./support.mjs";

// Before version 12, npm passes --global on to the install inside its temporary clone. That installs
// no build tools and leaves a link to the clone, which npm then deletes.
const isGlobalFromGit =
  process.env.npm_config_global === "true" && "_PACOTE_NO_PREPARE_" in process.env;

if (!hasBuildTools()) {
  if (isGlobalFromGit) {
    fail(
      "npm cannot build a git URL for --global. Run `npm pack URL`, then `npm install --global` with the resulting file.",
    );
  }
  if (process.argv.includes("--pack")) ensureBuilt();
  else say("skipping the build because the development packages are not installed");
} else if (process.env.PORTAL_BUILD_FOLLOWS === undefined) {
  requireNode();
  buildIfStale();
}
