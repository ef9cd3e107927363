// The versions of Portal and of its API.

export { portalVersion } from "../../io/portal-version.ts";

/** The version of the etcd API that Portal implements. */
export const apiVersion = "3.7";
