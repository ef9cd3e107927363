// Tests Portal's CLI against Portal. cli.release.test.mjs repeats the tests against etcd, with a
// process for every command.
import { describe } from "vitest";
import { compareAdminCommands } from "./admin-commands.mjs";
import { testExtensions } from "./extensions.mjs";
import { compareKeyCommands } from "./key-commands.mjs";
import { runInProcess } from "./tools.mjs";

describe("key commands", () => compareKeyCommands("portal", runInProcess));
describe("administrative commands", () => compareAdminCommands("portal", runInProcess));
describe("extensions", () => testExtensions("portal"));
