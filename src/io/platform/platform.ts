// The differences between operating systems, with one implementation for each. Other code asks
// `platform` for a capability and never tests `process.platform`. docs/reference/platforms.md
// describes what the differences mean for users.
//
// The client imports this module, so the implementations stay small. Where a system needs a whole
// mechanism of its own, such as a process table or a lock, a field names that mechanism.

import type { Platform } from "./types.ts";
import { linux, macos } from "./unix.ts";
import { windows } from "./windows.ts";

const platforms: Readonly<Record<string, Platform>> = { linux, win32: windows };

/** The system that this process runs on. The BSDs and other Unix systems are treated like macOS. */
export const platform: Platform = platforms[process.platform] ?? macos;
