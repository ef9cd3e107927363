app: notes
domains: [notes.example.com]
keep: [notes.db]
build: python3 -m venv .venv && .venv/bin/pip install -r requirements.txt
release: sqlite3 -cmd ".timeout 30000" notes.db "CREATE TABLE IF NOT EXISTS notes (text)"
secrets: [DATASETTE_SECRET]
processes:
  web: .venv/bin/datasette serve notes.db --metadata metadata.yaml --port $PORT
