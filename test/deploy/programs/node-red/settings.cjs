// Node-RED's settings. It keeps its default directory, which is ~/.node-red.
const password = require("bcryptjs").hashSync(process.env.ADMIN_PASSWORD, 8);

module.exports = {
  uiHost: "127.0.0.1",
  uiPort: process.env.PORT,
  flowFile: "flows.json",
  adminAuth: { type: "credentials", users: [{ username: "admin", password, permissions: "*" }] },
  telemetry: { enabled: false },
};
