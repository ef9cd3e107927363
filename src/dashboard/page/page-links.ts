// The dashboard's pages in menu order, each with the letter that opens it after `g`.

import type { IconName } from "./components/icon.tsx";

export interface PageLink {
  readonly id: string;
  readonly label: string;
  readonly letter: string;
  readonly icon: IconName;
  /** Whether the page is shown only when the server also serves the scheduler's API. */
  readonly needsScheduler?: boolean;
}

export const pageLinks: readonly PageLink[] = [
  { id: "cluster", label: "Cluster", letter: "c", icon: "cluster" },
  { id: "keys", label: "Keys", letter: "k", icon: "keys" },
  { id: "workers", label: "Workers", letter: "w", icon: "workers", needsScheduler: true },
  { id: "agents", label: "Agents", letter: "a", icon: "agents", needsScheduler: true },
  {
    id: "deployments",
    label: "Deployments",
    letter: "d",
    icon: "deployments",
    needsScheduler: true,
  },
  { id: "events", label: "Events", letter: "e", icon: "events", needsScheduler: true },
  { id: "locks", label: "Locks", letter: "o", icon: "locks" },
  { id: "leases", label: "Leases", letter: "l", icon: "leases" },
  { id: "load", label: "Load", letter: "p", icon: "load" },
  { id: "users", label: "Users", letter: "u", icon: "users" },
  { id: "roles", label: "Roles", letter: "r", icon: "roles" },
  { id: "maintenance", label: "Maintenance", letter: "m", icon: "maintenance" },
];
