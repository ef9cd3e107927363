import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { useFolder } from "./hooks.mjs";

const folder = useFolder("on-exit");

test.for(["SIGINT", "SIGTERM", "SIGKILL"])(
  "the pending commands run in reverse order after %s reaches the process group",
  async (signal) => {
    const log = join(folder, signal);
    const script = `import { onExit } from "${new URL("on-exit.mjs", import.meta.url)}";
      const note = (text) => onExit(["sh", "-c", 'echo "$0" >> "$1"', text, process.argv[1]]);
      note("it's the $first");
      note("cancelled").cancel();
      note("early").run();
      note("last");
      console.log("ready");
      process.stdin.resume();`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", script, log], {
      detached: true,
    });
    await once(child.stdout, "data");
    expect(readFileSync(log, "utf8")).toBe("early\n");
    process.kill(-child.pid, signal);
    await expect.poll(() => readFileSync(log, "utf8")).toBe("early\nlast\nit's the $first\n");
  },
);
