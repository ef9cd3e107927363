// The app "blog" of a recorded server (see released-server.mjs). It is deployed from portal.yaml, and
// keeps a directory and a single file. The file is a SQLite database, which a backup treats specially.
// The app also streams a dump of that database into the backups.

/** Prints the app's version, variable, secret, uploads and rows. A POST adds an upload and a row. */
export const visitBlog = "curl -sSf --max-time 30 -H Host:blog.example.com http://127.0.0.1";

/** Starts a script on the laptop. The app has its own token, and therefore its own home directory. */
export const inBlog = "export HOME=/laptop/blogger; cd $HOME/blog";

const files = {
  "portal.yaml": `app: blog
domains: [http://blog.example.com]
keep: [uploads, posts.db]
release: sqlite3 posts.db "create table if not exists posts (title)"
dump: sqlite3 -cmd ".timeout 20000" posts.db .dump
environment: { THEME: dark }
secrets: [API_KEY]
processes:
  web: node server.js
  mailer: sleep infinity
  yearly: { run: ls uploads, schedule: "0 3 1 1 *" }`,
  "server.js": `const fs = require("node:fs");
const { execFileSync } = require("node:child_process");
const sql = (text) => execFileSync("sqlite3", ["-cmd", ".timeout 20000", "posts.db", text]);
require("node:http").createServer((request, response) => {
  if (request.method === "POST") {
    fs.writeFileSync("uploads" + request.url, "file:" + request.url.slice(1));
    sql("insert into posts values ('row:" + request.url.slice(1) + "')");
  }
  const uploads = fs.readdirSync("uploads").map((name) => fs.readFileSync("uploads/" + name));
  const words = ["version-1", process.env.THEME, process.env.API_KEY, ...uploads, sql("select * from posts")];
  response.end(words.join(" ").replace(/\\s+/g, " "));
}).listen(process.env.PORT, "127.0.0.1");`,
};

/** Deploys the app twice, and writes to its kept data in between. */
export async function deployBlog({ sh, until, laptop }) {
  sh("mkdir -p /laptop/blogger/blog/uploads");
  for (const [name, text] of Object.entries(files))
    sh(`${inBlog}; cat > ${name} <<'END'\n${text}\nEND`);
  sh("chown -R dev: /laptop");
  laptop(`${inBlog}; echo ${sh("portal token create blog 2>/dev/null")} | portal login
    portal secrets set API_KEY=third; portal deploy`);
  await until(visitBlog);
  sh(`${visitBlog}/recorded -X POST`);
  laptop(`${inBlog}; sed -i s/version-1/version-2/ server.js; portal deploy`);
}
