// A worker thread for test/worker.process.test.ts. The thread whose index is the first argument
// fails on its first start.
import { existsSync, writeFileSync } from "node:fs";
import { worker } from "portal-kv/worker";

const { index, count } = worker.thread;
const [failing, mark] = process.argv.slice(2);

console.log(`thread ${index} of ${count}`);
worker.progress(index / count);
worker.onStopping(() => console.log(`thread ${index} says good bye`));
if (String(index) === failing && !existsSync(mark)) {
  writeFileSync(mark, "");
  throw new Error("deliberate failure");
}

export default function main(argument) {
  console.log(`main of ${index} ${argument === worker}`);
  worker.ready();
  setInterval(() => undefined, 1_000);
}
