// Runs the smoke test from CommonJS.
const job = require("./job.cjs");

job(require("portal-kv")).then(console.log);
