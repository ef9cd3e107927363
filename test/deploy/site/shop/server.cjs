// An Express app with SQLite, uploads and socket.io. It knows nothing about Portal, and handles no signals.
const { writeFileSync } = require("node:fs");
const { userInfo } = require("node:os");
const express = require("express");
const { Server } = require("socket.io");
const database = require("better-sqlite3")("data/shop.db");

const insert = database.prepare("INSERT INTO uploads VALUES (?)");
const app = express().set("trust proxy", true);
app.get("/", (_, response) => response.send("version-1"));
app.get("/about", ({ ip, protocol }, response) =>
  response.json({ ip, protocol, user: userInfo().username, environment: process.env }),
);
app.get("/uploads", (_, response) =>
  response.json(database.prepare("SELECT name FROM uploads").pluck().all()),
);
app.post("/uploads/:name", express.text(), ({ params, body }, response) => {
  writeFileSync(`uploads/${params.name}`, body);
  insert.run(params.name);
  response.sendStatus(201);
});
app.use("/uploads", express.static("uploads"));
new Server(app.listen(process.env.PORT)).on("connection", (socket) =>
  socket.on("echo", (text, reply) => reply(text)),
);
