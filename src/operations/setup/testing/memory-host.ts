// A machine in memory on which the packages of Portal and Caddy have just been installed.

import { createHash } from "node:crypto";
import type { Host } from "../../../io/process/system-host.ts";

const suffixes = [
  "",
  "-apps",
  "-agent",
  "-transfer",
  "-backup",
  "-front-door",
  "-data-backup",
  "-servers",
];

export class MemoryHost implements Host {
  readonly files = new Map<string, string>([
    ["/etc/caddy/Caddyfile", "welcome"],
    ["/usr/lib/systemd/system/portal-data-backup.timer", "[Unit]"],
    ...suffixes.map(
      (suffix) => [`/usr/lib/systemd/system/portal${suffix}.service`, "[Unit]"] as const,
    ),
  ]);
  readonly programs = new Set(["caddy", "node", "npm"]);
  readonly users = new Set(["portal"]);
  readonly enabled = new Set(["portal", "caddy"]);
  /** Maps each running unit to the files as they were when it started. */
  readonly running = new Map([...this.enabled].map((name) => [name, new Map(this.files)]));
  /** Every further change fails when this reaches zero. */
  changesLeft = Number.POSITIVE_INFINITY;
  onStart = async (_unit: string): Promise<unknown> => undefined;

  async read(path: string): Promise<string | undefined> {
    return this.files.get(path);
  }

  async write(path: string, text: string): Promise<void> {
    this.change();
    this.files.set(path, text);
  }

  async remove(path: string): Promise<void> {
    this.change();
    this.files.delete(path);
  }

  async run(program: string, ...words: string[]): Promise<string> {
    const name = words.join(" ").split(" ").at(-1) as string;
    const action = program === "systemctl" ? words[0] : program;
    if (action === "sh" || action === "id") {
      if ((action === "sh" ? this.programs : this.users).has(name)) return name;
      throw new Error("not found");
    }
    if (action === "dpkg-query")
      return ` /etc/caddy/Caddyfile ${createHash("md5").update("welcome").digest("hex")}`;
    if (action === "caddy") return "v2.11.2";
    if (action === "show") return this.#show(name);
    if (action === "test") return this.files.has(name) ? "" : Promise.reject(new Error("missing"));
    this.change();
    if (action === "mv")
      this.files.set(name, this.files.get(words[0] as string) ?? "").delete(words[0] as string);
    if (action === "rm")
      for (const path of this.files.keys()) if (path.startsWith(name)) this.files.delete(path);
    if (action === "try-restart")
      for (const unit of words)
        if (this.running.has(unit)) this.running.set(unit, new Map(this.files));
    if (action === "stop") this.running.delete(name);
    if (action === "useradd") this.users.add(name);
    if (action === "enable") this.enabled.add(name);
    if (action === "disable") for (const units of [this.enabled, this.running]) units.delete(name);
    if (action === "restart" || (action === "start" && !this.running.has(name))) {
      await this.onStart(name);
      this.running.set(name, new Map(this.files));
    }
    return "";
  }

  #show(name: string): string {
    const own = `/etc/systemd/system/${name}.service`;
    // The agent may be loading a configuration into Caddy at any time.
    const state = name === "portal-front-door" ? "reloading" : "active";
    return `ActiveState=${this.running.has(name) ? state : "inactive"}
      UnitFileState=${this.enabled.has(name) ? "enabled" : "disabled"}
      FragmentPath=${this.files.has(own) ? own : ""}`;
  }

  /** Counts a change, and throws if none is left. */
  change(): void {
    if (this.changesLeft-- <= 0) throw new Error("interrupted");
  }
}
