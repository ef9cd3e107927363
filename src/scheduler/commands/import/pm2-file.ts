// Loads a pm2 ecosystem file. A JavaScript file is executed, as pm2 does. JSON and YAML files are
// only parsed.

import { Console } from "node:console";
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { syntaxErrorLine } from "../../../io/runtime/syntax-error-line.ts";
import { ImportError, type Source } from "./draft.ts";
import { parseData } from "./parse-data.ts";

export const scriptFilePattern = /\.[cm]?js$/i;

export function readPm2File({ path, text }: Source): unknown {
  if (!scriptFilePattern.test(path)) return parseData(text);
  try {
    const exported = runScript(path, text);
    return isRecord(exported) && "default" in exported ? exported.default : exported;
  } catch (error) {
    const line = error instanceof SyntaxError && syntaxErrorLine(text, error);
    const cause = String(error).split("\n")[0];
    throw new ImportError(`executing the file failed: ${cause}${line ? ` (line ${line})` : ""}`);
  }
}

function runScript(path: string, text: string): unknown {
  const require = createRequire(path);
  if (/^[ \t]*export\s+(default|const|\{)/m.test(text)) return require(path);
  // Evaluate the decoded text instead of calling `require`, which reads only UTF-8 and rejects
  // CommonJS inside an ES module package.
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
