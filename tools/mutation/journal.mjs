// A map that is saved as one line of JSON per entry, so that an interrupted run can resume.
import { appendFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";

export class Journal {
  #file;
  #entries = new Map();

  constructor(file) {
    this.#file = file;
    mkdirSync(dirname(file), { recursive: true });
    for (const line of existsSync(file) ? readFileSync(file, "utf8").split("\n") : []) {
      try {
        this.#entries.set(...JSON.parse(line));
      } catch {
        // The line is empty or was cut short. Its trial runs again.
      }
    }
  }

  get(key) {
    return this.#entries.get(key);
  }

  set(key, value) {
    this.#entries.set(key, value);
    appendFileSync(this.#file, `\n${JSON.stringify([key, value])}`);
  }
}
