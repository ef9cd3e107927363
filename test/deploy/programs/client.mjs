// A user of one of the programs, who runs on the server: node client.mjs PROGRAM login|write|list
//
// `write` adds entries until it gets SIGTERM, and prints one line of JSON for each request.
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const [name, action, password] = process.argv.slice(2);
const tokenFile = `/srv/${name}.token`;
const tarball = Buffer.from("contents");

const programs = {
  "node-red": {
    host: "flows",
    async login() {
      const grant = { client_id: "node-red-admin", grant_type: "password", scope: "*" };
      const body = { ...grant, username: "admin", password };
      return (await call("POST", "/auth/token", body)).access_token;
    },
    write: (id, token) => call("POST", "/flow", { label: id, nodes: [] }, token),
    list: async (token) => (await call("GET", "/flows", undefined, token)).map((it) => it.label),
  },
  verdaccio: {
    host: "registry",
    async login() {
      const user = { name: "ann", password: "password of ann" };
      return (await call("PUT", "/-/user/org.couchdb.user:ann", user)).token;
    },
    write(id, token) {
      const file = `${id}-1.0.0.tgz`;
      const dist = { tarball: `http://registry.example.com/${id}/-/${file}` };
      const body = {
        name: id,
        "dist-tags": { latest: "1.0.0" },
        versions: { "1.0.0": { name: id, version: "1.0.0", dist } },
        _attachments: { [file]: { data: tarball.toString("base64"), length: tarball.length } },
      };
      return call("PUT", `/${id}`, body, token);
    },
    // This is the list that Verdaccio reads once, and saves as a whole.
    list: async () => (await call("GET", "/-/verdaccio/data/packages")).map((it) => it.name),
  },
  datasette: {
    host: "notes",
    login: async () => "",
    async write(text) {
      const result = await call("POST", "/notes/add?_json=1", { text });
      if (!result.ok) throw new Error(result.message);
    },
    async list() {
      const sql = encodeURIComponent("SELECT json_group_array(text) FROM notes");
      return JSON.parse((await call("GET", `/notes.json?sql=${sql}`)).rows[0][0]);
    },
  },
};
const program = programs[name];

async function call(method, path, body, token) {
  const response = await fetch(`http://${program.host}.example.com${path}`, {
    method,
    body: body && JSON.stringify(body),
    headers: {
      "content-type": "application/json",
      ...(token && { authorization: `Bearer ${token}` }),
    },
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${text.slice(0, 200)}`);
  return JSON.parse(text);
}

async function writeUntilStopped(token) {
  let isStopped = false;
  process.once("SIGTERM", () => {
    isStopped = true;
  });
  const prefix = `entry-${Date.now()}`;
  const requests = [];
  // Each request is sent without waiting for the others, so that many are held during an update.
  for (let number = 0; !isStopped; number++) {
    const [id, startMs] = [`${prefix}-${number}`, Date.now()];
    const report = (error) => console.log(JSON.stringify({ id, ms: Date.now() - startMs, error }));
    const sent = program.write(id, token);
    requests.push(
      sent.then(
        () => report(),
        (error) => report(`${error.cause ?? error}`),
      ),
    );
    await sleep(250);
  }
  await Promise.all(requests);
}

const token = () => readFileSync(tokenFile, "utf8");
if (action === "login") writeFileSync(tokenFile, await program.login());
if (action === "write") await writeUntilStopped(token());
if (action === "list") console.log(JSON.stringify(await program.list(token())));
