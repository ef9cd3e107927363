// An environment file that both `portal setup` and the operator edit. Defaults apply only to a new
// file, and later changes replace single lines.

import type { Host } from "../../io/process/system-host.ts";
import { parseSystemdEnvFile } from "../../scheduler/commands/import/env-file.ts";

export class SettingsFile {
  readonly path: string;
  #text: string;

  private constructor(path: string, text: string) {
    this.path = path;
    this.#text = text;
  }

  static async open(host: Host, path: string, defaults: Readonly<Record<string, string>>) {
    const stored = await host.read(path);
    const header = "# Created by `portal setup`, which keeps your changes.\n";
    const file = new SettingsFile(path, stored ?? header);
    if (stored === undefined)
      for (const [name, value] of Object.entries(defaults)) file.set(name, value);
    return file;
  }

  get text(): string {
    return this.#text;
  }

  get(name: string): string {
    return parseSystemdEnvFile(this.#text)[name] ?? "";
  }

  set(name: string, value: string): void {
    if (this.get(name) === value) return;
    const quoted = /[\s"'\\]/.test(value) ? `"${value.replace(/["\\]/g, "\\$&")}"` : value;
    const line = `${name}=${quoted}`;
    const earlier = new RegExp(
      String.raw`^[ \t]*${name}=("(\\.|[^"\\])*"|'[^']*')?(\\\n|[^\n])*`,
      "gms",
    );
    this.#text = earlier.test(this.#text)
      ? this.#text.replace(earlier, () => line)
      : `${this.#text.trimEnd()}\n${line}\n`;
  }

  /** Returns the value of a flag in DAEMON_ARGS, which the unit appends to its command line. */
  getFlag(name: string): string | undefined {
    return flagPattern(name).exec(this.get("DAEMON_ARGS"))?.[1];
  }

  /** Sets the flags that have a value, and keeps all others. */
  setFlags(flags: Readonly<Record<string, string | undefined>>): void {
    for (const [name, value] of Object.entries(flags)) {
      if (value === undefined || value === this.getFlag(name)) continue;
      const others = this.get("DAEMON_ARGS").replace(flagPattern(name), "");
      this.set("DAEMON_ARGS", `${others} --${name}=${value}`.trim());
    }
  }
}

function flagPattern(name: string): RegExp {
  return new RegExp(String.raw`\s*--${name}(?:=|\s+)(\S+)`);
}
