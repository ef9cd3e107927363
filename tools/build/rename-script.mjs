// Renames a script in package.json. `npm pack` uses it to pack `prepare` as `postprepare`, and to
// restore the name afterwards.
//
//     node tools/build/rename-script.mjs FROM TO
//
// npm 11 and 12 warn when they install a tarball that has a `prepare` script, although they never run
// it. The repository needs that name, because Yarn 1 builds a Git URL for no other. The script is
// renamed instead of removed, so that `npm ci` still builds a clone in which packing has failed. The
// next successful `npm pack` restores the name.
import { readFileSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support.mjs";

const [from, to] = process.argv.slice(2);
const path = join(root, "package.json");
const { atimeMs, mtimeMs } = statSync(path);
writeFileSync(path, readFileSync(path, "utf8").replace(`"${from}":`, `"${to}":`));
// A newer package.json would trigger a build.
utimesSync(path, atimeMs / 1000, mtimeMs / 1000);
