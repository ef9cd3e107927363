// Tests Portal's CLI against Portal. cli.release.test.mjs repeats the tests against etcd.
import { describe } from "vitest";
import { compareAdminCommands } from "./admin-commands.mjs";
import { testExtensions } from "./extensions.mjs";
import { compareKeyCommands } from "./key-commands.mjs";

describe("key commands", () => compareKeyCommands("portal"));
describe("administrative commands", () => compareAdminCommands("portal"));
describe("extensions", () => testExtensions("portal"));
