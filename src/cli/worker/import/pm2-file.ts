// What a pm2 file holds. One in JavaScript is a program, and is run, as pm2 runs it; one in JSON is only read.

import { Console } from "node:console";
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { ImportError, isFields, type Source } from "./draft.ts";
import { parseData } from "./parse-data.ts";

export const SCRIPT_FILE = /\.[cm]?js$/i;

export function readPm2File({ path, text }: Source): unknown {
  if (!SCRIPT_FILE.test(path)) return parseData(text);
  try {
    const exported = runScript(path, text);
    return isFields(exported) && "default" in exported ? exported.default : exported;
  } catch (error) {
    throw new ImportError(`running it failed: ${String(error).split("\n")[0]}`);
  }
}

function runScript(path: string, text: string): unknown {
  const require = createRequire(path);
  if (/^[ \t]*export\s+(default|const|\{)/m.test(text)) return require(path);
  // From the text and not by `require`, which knows UTF-8 alone and refuses this form in a package of ES modules.
  const module = { exports: {} };
  const scope = {
    module,
    exports: module.exports,
    require,
    __filename: path,
    __dirname: dirname(path),
    console: new Console(process.stderr),
  };
  new Function(...Object.keys(scope), text.replace(/^#!.*/, ""))(...Object.values(scope));
  return module.exports;
}
