// node fake-timers.mjs sinon|node:test before-import|before-start|after-start
import { writeSync } from "node:fs";
import { mock } from "node:test";
import sinon from "sinon";
import useMember from "./fixture.cjs";

const [kind, moment] = process.argv.slice(2);
const fakeAt = (now) => {
  if (now !== moment) return;
  if (kind === "sinon") sinon.useFakeTimers();
  else mock.timers.enable();
};

fakeAt("before-import");
const library = await import("portal-kv");
fakeAt("before-start");
await useMember(library, () => fakeAt("after-start"));

// The test's own timers must still be fake.
if (kind === "sinon") {
  process.nextTick(() => process.exit(1));
  await new Promise((resolve) => sinon.clock._setTimeout(resolve, 1));
}
writeSync(1, "done\n");
