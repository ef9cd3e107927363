import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { parseAppFile } from "./app-file.ts";
import { detectProject } from "./detect-project.ts";
import { schemaErrors } from "./testing/schema-errors.ts";

const root = mkdtempSync(join(tmpdir(), "portal-detect-"));
afterAll(() => rmSync(root, { recursive: true }));

/** Also checks that the settings are a valid file, or serve nothing if a step is missing. */
function detect(files: Record<string, string | Buffer>) {
  const folder = mkdtempSync(join(root, "app"));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  const { settings, notes, missingStep } = detectProject(folder, ["shop.test"]);
  const file = { ...settings, domains: "shop.test", build: settings.build || undefined };
  if (missingStep) expect(settings.processes ?? settings.static).toBeUndefined();
  else {
    parseAppFile(JSON.stringify(file), "file", "a");
    expect(schemaErrors(JSON.stringify(file))).toBe("");
  }
  return { ...settings, missingStep, notes: notes.join("\n") } as Record<string, unknown>;
}

/** Returns a package.json with a `build` script, and with these packages for development. */
function node(packages: string, scripts: Record<string, string> = {}, more = {}) {
  const devDependencies = Object.fromEntries(packages.split(" ").map((name) => [name, "1"]));
  const manifest = { scripts: { build: "b", ...scripts }, devDependencies, ...more };
  return { "package.json": JSON.stringify(manifest) };
}

const svelteKit = (adapter: string, options = "") => ({
  ...node("vite @sveltejs/kit @sveltejs/adapter-node"),
  "svelte.config.js": `import adapter from '@sveltejs/adapter-${adapter}';\nadapter({ ${options} })`,
});
const astro = (adapter: string, mode: string) => ({
  ...node("astro"),
  "astro.config.ts": `import a from "@astrojs/${adapter}";\n({ adapter: a({ mode: "${mode}" }) })`,
});
const page = { "index.html": "" };
const manage = "os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'shop.settings')";

test("a default Django project has no requirements, and its database is kept", () => {
  const found = detect({
    "manage.py": manage,
    "shop/settings.py": `Generated using Django 5.2.1.\r\nALLOWED_HOSTS = []\r\n'NAME': BASE_DIR / 'db.sqlite3'`,
  });
  expect(found).toMatchObject({
    build: "python3 -m venv .venv && .venv/bin/pip install django~=5.2.0 gunicorn",
    release: "python manage.py migrate --noinput",
    streamRequests: false,
    keep: ["db.sqlite3"],
    discard: [".venv", "__pycache__", ".cache", "*.pid"],
    exclude: expect.arrayContaining([".venv", "/db.sqlite3"]),
    environment: { PATH: expect.stringMatching(/^\.venv\/bin:/) },
    processes: {
      web: { run: "gunicorn shop.wsgi --bind 127.0.0.1:$PORT", update: { order: "start-first" } },
    },
  });
  expect(found.notes).toMatch(/ALLOWED_HOSTS = \["shop.test"\].*installs django~=5.2.0 gunicorn/s);
});

test("reads a settings package, and requirements that PowerShell has saved", () => {
  const found = detect({
    "manage.py": manage.replace("settings'", "settings.dev'"),
    "shop/settings/base.py": 'STATIC_ROOT = "s"\nMEDIA_ROOT = BASE_DIR / "files"',
    "requirements.txt": Buffer.from("\uFEFFgunicorn==23\r\n", "utf16le"),
  });
  expect(found.build).toMatch(/requirements.txt && python manage.py collectstatic --noinput$/);
  expect(found.keep).toEqual(["files"]);
});

test.each([
  [{ "app.py": "site = Flask(__name__)" }, "gunicorn app:site --bind 127.0.0.1:$PORT"],
  [
    { "app/__init__.py": "def create_app():\n  a = Flask(1)" },
    "gunicorn 'app:create_app()' --bind 127.0.0.1:$PORT",
  ],
  [
    { "app/main.py": "app = FastAPI()", "pyproject.toml": "" },
    {
      run: "uvicorn app.main:app --host 127.0.0.1 --port $PORT",
      checks: { ready: { probe: { tcp: `127.0.0.1:\${PORT}` } } },
    },
  ],
  [{ "package.json": "{}", "server.js": "" }, "node server.js"],
  [node("", { start: "nodemon src/app.js" }), "node src/app.js"],
  [node("", { start: "prisma migrate deploy && cross-env A='b c' node ." }), "npm start"],
  [node("", { start: "npm run serve", serve: "tsx app.ts" }), "npm start"],
  [node("", { start: "nest start" }, { packageManager: "pnpm@10.0.0" }), "pnpm start"],
  [node("vite", { start: "react-router-serve build/server/index.js" }), "npm start"],
  [node("react-scripts", { start: "node server.js" }), "npm start"],
  [{ ...page, "package.json": "{}", "app.js": "app.listen(port)" }, "node app.js"],
  [node("nuxt", { start: "nuxt dev" }), "node .output/server/index.mjs"],
  [svelteKit("node", "out: './server'"), "node server/index.js"],
  [astro("node", "standalone"), "node dist/server/entry.mjs"],
  [node("next", { start: "next start -p 3000" }), "npm start -- --hostname localhost --port $PORT"],
  [
    { ...node("next", { start: "next dev" }), "next.config.js": "// output: 'export'" },
    "node_modules/.bin/next start --hostname localhost --port $PORT",
  ],
  [{ ...page, "go.mod": "module example.com/shop/v2", "a.go": "package main" }, "bin/shop"],
  [{ "go.mod": "", "cmd/api/main.go": "", "cmd/README": "" }, "bin/api"],
])("finds the server of %j", (files, web) => {
  expect(detect(files).processes).toEqual({ web });
});

test.each([
  ["README.md", "npm install", "npm"],
  ["package-lock.json", "npm ci", "npm"],
  ["pnpm-lock.yaml", "pnpm install --frozen-lockfile", "pnpm"],
  ["yarn.lock", "yarn install --frozen-lockfile", "yarn"],
  ["bun.lock", "bun install --frozen-lockfile", "bun"],
])("installs and builds a Next.js project with %s on the server", (lock, install, tool) => {
  const manifest = { scripts: { start: "node a", build: "b" }, dependencies: { next: "1" } };
  expect(detect({ "package.json": JSON.stringify(manifest), [lock]: "" })).toMatchObject({
    build: `NODE_ENV=development ${install} && ${tool} run build`,
    exclude: ["node_modules", "/.next"],
    discard: expect.arrayContaining(["node_modules", "/.next/cache"]),
    processes: { web: `${tool} start` },
  });
});

test("a Procfile names the processes and the release command", () => {
  const found = detect({
    Procfile: "release: ./migrate\r\nweb: daphne shop.asgi\r\nworker: celery worker\r\n",
    "manage.py": manage,
    "requirements.txt": "daphne",
  });
  expect(found.processes).toEqual({ web: "daphne shop.asgi", worker: "celery worker" });
  expect(found.release).toBe("./migrate");
  expect(found.build).not.toContain("gunicorn");
});

test.each(["npm start", "python manage.py runserver"])("warns of `%s` in a Procfile", (web) => {
  expect(detect({ ...node("", { start: "ng serve" }), Procfile: `web: ${web}` })).toMatchObject({
    processes: { web },
    notes: expect.stringContaining("development server"),
  });
});

test("a Vite project without a server is a static site", () => {
  const files = { ...node(""), "vite.config.ts": "export {}", "index.html": "" };
  expect(detect(files)).toMatchObject({ static: "dist", fallback: "/index.html", notes: "" });
  expect(detect({ ...files, "server.js": "" }).static).toBeUndefined();
});

test.each<[Record<string, string>, string, string?]>([
  [{ ...page, ...node("vite", { start: "vite" }) }, "dist", "/index.html"],
  [{ ...page, ...node("vite"), "index.js": "document.title" }, "dist", "/index.html"],
  [{ ...page, ...node("vite"), "vite.config.js": "outDir: 'www/', input: { a, b }" }, "www"],
  [node("react-scripts", { start: "react-scripts start" }), "build", "/index.html"],
  [node("react-dev-utils", { start: "node scripts/start.js" }), "build", "/index.html"],
  [node("astro", { start: "astro dev" }), "dist"],
  [node("nuxt", { build: "nuxt generate" }), ".output/public"],
  [{ ...node("next", { start: "next start" }), "next.config.ts": 'output: "export"' }, "out"],
  [svelteKit("static", "fallback: '404.html'"), "build"],
  [svelteKit("static", "fallback: '200.html'"), "build", "/200.html"],
  [{ ...page, "app.js": "" }, ".site"],
  [{ ...page, ...node("live-server", { build: "", start: "live-server" }) }, ".site"],
  [{ "public/index.html": "" }, "public"],
])("serves the files of %j", (files, directory, fallback = undefined) => {
  const found = detect({ ...files, "public/uploads/a.png": "" });
  expect([found.static, found.fallback, found.processes]).toEqual([directory, fallback, undefined]);
  expect(found.keep).toEqual([]);
});

test.each([
  [{}, "Write the command"],
  [{ ...page, "config.php": "" }, "Write the command"],
  [{ ...page, ...node("parcel") }, "Write the command"],
  [svelteKit("auto"), "sv add sveltekit-adapter"],
  [astro("vercel", ""), "astro add node"],
  [astro("node", "middleware"), "standalone"],
  [node("astro", { build: "" }), "`build` script"],
  [{ ...page, ...node("vite"), "vite.config.js": "outDir: '../www'" }, "subdirectory"],
  [{ "go.mod": "", "cmd/a/main.go": "", "cmd/b/main.go": "" }, "bin/a, bin/b"],
])("names the missing step of %j", (files, step) => {
  expect(detect(files).missingStep).toContain(step);
});

test.each([
  ...["ng serve", "gatsby develop", "docusaurus start", "parcel index.html", "unknown-tool"],
  ...["npm run dev", "npm start", "tsx watch a.ts", "nest start --watch", "node api.js & vite"],
  ...["node build/dev-server.js", "node node_modules/.bin/vite"],
])("does not run the start script `%s` in production", (start) => {
  const files = { ...node("", { start, dev: "webpack serve" }), "index.js": "" };
  expect(detect(files).missingStep).toContain("may run a development server");
});

test("installs the devDependencies that a start script needs, also without a build", () => {
  const found = detect(node("tsx", { build: "", start: "tsx app.ts" }));
  expect(found.build).toBe("NODE_ENV=development npm install");
});

test("does not take a project with an invalid package.json for plain HTML", () => {
  expect(() => detect({ ...page, "package.json": "{,}" })).toThrow("package.json is not");
});
