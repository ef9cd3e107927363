import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { parseAppFile } from "./app-file.ts";
import { detectProject } from "./detect-project.ts";

const root = mkdtempSync(join(tmpdir(), "portal-detect-"));
afterAll(() => rmSync(root, { recursive: true }));

/** Also checks that the settings are a valid file. */
function detect(files: Record<string, string | Buffer>) {
  const folder = mkdtempSync(join(root, "app"));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  const { settings, notes } = detectProject(folder, ["shop.test"]);
  const file = { ...settings, domains: "shop.test", build: settings.build || undefined };
  parseAppFile(JSON.stringify(file), "file", "a");
  return { ...settings, notes: notes.join("\n") } as Record<string, unknown>;
}

const manage = "os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'shop.settings')";

test("a default Django project has no requirements, and its database is kept", () => {
  const found = detect({
    "manage.py": manage,
    "shop/settings.py": `Generated using Django 5.2.1.\r\nALLOWED_HOSTS = []\r\n'NAME': BASE_DIR / 'db.sqlite3'`,
  });
  expect(found).toMatchObject({
    build: "python3 -m venv .venv && .venv/bin/pip install django~=5.2.0 gunicorn",
    release: "python manage.py migrate --noinput",
    keep: ["db.sqlite3"],
    discard: [".venv", "__pycache__", ".cache", "*.pid"],
    exclude: expect.arrayContaining([".venv", "/db.sqlite3"]),
    environment: { PATH: expect.stringMatching(/^\.venv\/bin:/) },
    processes: { web: "gunicorn shop.wsgi" },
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
  [{ "app.py": "site = Flask(__name__)" }, "gunicorn app:site"],
  [{ "app/__init__.py": "def create_app():\n  a = Flask(1)" }, "gunicorn 'app:create_app()'"],
  [
    { "app/main.py": "app = FastAPI()", "pyproject.toml": "" },
    { run: "uvicorn app.main:app --host 0.0.0.0 --port $PORT", check: "/openapi.json" },
  ],
  [{ "package.json": "{}", "server.js": "" }, "node server.js"],
])("finds the server of %j", (files, web) => {
  expect(detect(files).processes).toEqual({ web });
});

test.each([
  ["README.md", "npm install", "npm"],
  ["package-lock.json", "npm ci", "npm"],
  ["pnpm-lock.yaml", "pnpm install --frozen-lockfile", "pnpm"],
  ["yarn.lock", "yarn install --frozen-lockfile", "yarn"],
])("installs and builds a Next.js project with %s on the server", (lock, install, tool) => {
  const manifest = { scripts: { start: "a", build: "b" }, dependencies: { next: "1" } };
  expect(detect({ "package.json": JSON.stringify(manifest), [lock]: "" })).toMatchObject({
    build: `NODE_ENV=development ${install} && ${tool} run build`,
    exclude: ["node_modules", ".next"],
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

test("a Vite project without a server is a static site", () => {
  const files = { "package.json": "{}", "vite.config.ts": "export {}", "index.html": "" };
  expect(detect(files)).toMatchObject({ static: "dist", fallback: "/index.html", notes: "" });
  expect(detect({ ...files, "server.js": "" }).static).toBeUndefined();
});
