// What the Lease service needs of lease/ and io/ as values, passed on so that api/ stays above node/ alone.

export { Pace } from "../../io/time/time-slicer.ts";
export { LeaseIdGenerator as LeaseIds } from "../lease/lease-id.ts";
export { RenewResult } from "../lease/lessor.ts";
