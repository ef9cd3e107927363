// Exports the Fastify plugin that serves the dashboard.

export { type DashboardOptions, dashboardPlugin } from "./server/plugin.ts";
