// The versions of the app's code. Packing uses the thread pool, so it must precede the simulation.

import { Readable } from "node:stream";
import { tarOf } from "../../src/io/archive/testing/archives.ts";
import {
  type SplitArchive,
  splitArchive,
} from "../../src/scheduler/shared/artifacts/shared-chunks.ts";
import { databaseHeader } from "./app-files.ts";

export type AppCode = (version: number, hasSeeds: boolean) => SplitArchive;

const maxVersions = 24;
const seeds = {
  "uploads/seed": "seed",
  "public/media/a": "seed",
  "db.sqlite3": `${databaseHeader}seed`,
  "state.json": "seed",
};
const packed: Promise<SplitArchive>[] = [];

export async function packAppCode(): Promise<AppCode> {
  for (let at = packed.length; at < 2 * maxVersions; at++) {
    const files = { "main.js": `${at}`, [`assets/${at}.js`]: `${at}`, ...(at % 2 === 1 && seeds) };
    const entries = Object.entries(files).map(([path, content]) => ({ path, content }));
    packed.push(splitArchive(Readable.from([tarOf(entries)])));
  }
  const all = await Promise.all(packed);
  return (version, hasSeeds) => all[2 * (version % maxVersions) + Number(hasSeeds)] as SplitArchive;
}
