// The versions of Portal and of its API.

import { installation } from "../../io/installation.ts";

/** The version of the etcd API that Portal implements. */
export const apiVersion = "3.7";

export const portalVersion: string = JSON.parse(String(installation.read("package.json"))).version;
