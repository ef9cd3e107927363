// Repeats the tests of cli.test.mjs against a real etcd.
import { describe } from "vitest";
import { compareAdminCommands } from "./admin-commands.mjs";
import { testExtensions } from "./extensions.mjs";
import { compareKeyCommands } from "./key-commands.mjs";

describe("key commands", () => compareKeyCommands("etcd"));
describe("administrative commands", () => compareAdminCommands("etcd"));
describe("extensions", () => testExtensions("etcd"));
