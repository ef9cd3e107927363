// Runs the smoke test from an ES module.
import { Client, Portal } from "portal-kv";
import job from "./job.cjs";

console.log(await job({ Client, Portal }));
