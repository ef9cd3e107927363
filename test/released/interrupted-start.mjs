// Opens the data directory named by the first argument, and kills itself partway through startup to
// simulate a crash.
import { Portal } from "portal-kv";

let reportsLeft = 3;
const die = () => process.kill(process.pid, "SIGKILL");
const report = () => {
  reportsLeft -= 1;
  if (reportsLeft === 0) die();
};
const log = { debug: () => {}, info: report, warn: report, error: report, named: () => log };
await Portal.start({ dataDir: process.argv[2], log });
die();
