// Tests each completion script in its shell, if that shell is installed.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { test } from "vitest";
import { portalScript } from "../../support/servers.mjs";
import { temporaryPaths } from "../fixtures.mjs";

const newPath = temporaryPaths("completion");
const has = (shell) => spawnSync(shell, ["-c", "exit 0"]).status === 0;
const scriptFor = (shell) => spawnSync(portalScript, ["completion", shell]).stdout.toString();

test.skipIf(!has("bash"))("bash completes commands, flags and values", () => {
  const script = scriptFor("bash");
  const answers = (...words) => {
    const body = `${script}
        COMP_WORDS=("$@"); COMP_CWORD=$((${"$"}{#COMP_WORDS[@]} - 1)); _portal; echo "${"$"}{COMPREPLY[*]}"`;
    return spawnSync("bash", ["-c", body, "bash", ...words])
      .stdout.toString()
      .trim();
  };
  assert.equal(answers("portal", "le"), "lease");
  assert.equal(answers("portal", "lease", ""), "grant revoke timetolive keep-alive list");
  assert.equal(answers("portal", "-w", "json", "lease", "gr"), "grant");
  assert.equal(answers("portal", "get", "--or"), "--order");
  assert.equal(answers("portal", "get", "--order", ""), "ASCEND DESCEND");
  assert.equal(answers("portal", "get", "--write-out", "=", "j"), "json");
  assert.equal(answers("portal", "watch", "a", "--", ""), "");
});

test.skipIf(!has("zsh"))("zsh completes commands, flags and values", () => {
  const script = newPath("_portal");
  writeFileSync(script, scriptFor("zsh"));
  // Types the line and a Tab into an interactive zsh on a pseudo-terminal.
  const completes = (line, wanted) => {
    const keys = `zmodload zsh/zpty
        zpty shell env PATH=${JSON.stringify(process.env.PATH)} zsh -f -i
        zpty -w shell "PS1=; autoload -U compinit; compinit -u -D; source $1; zstyle ':completion:*' list-prompt ''; LISTMAX=1000; echo rea''dy"
        zpty -r -m shell out '*ready*'
        zpty -w -n shell $'${line}\\t'
        zpty -r -m shell out '*${wanted}*'
        print -r -- "$out"
        zpty -d shell`;
    const { stdout } = spawnSync("zsh", ["-f", "-c", keys, "zsh", script], {
      timeout: 120_000,
    });
    assert.ok(stdout.includes(wanted), `Tab after "${line}" did not offer "${wanted}"`);
  };
  completes("portal lease gr", "portal lease grant");
  completes("portal member ", "promote");
  completes("portal get --keys", "--keys-only");
  completes("portal get --order ", "DESCEND");
});
