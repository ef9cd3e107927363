app: shop
domains: [shop.example.com]
secrets: [DATABASE_URL]
environment:
  PYTHONPATH: /shared/python
  PYTHONDONTWRITEBYTECODE: 1
  DJANGO_SETTINGS_MODULE: settings
release: python3 -m django migrate --noinput
# The test creates /srv/hang to kill a backup after its dump has printed something.
dump: pg_dump --clean --if-exists "$DATABASE_URL" && if test -e /srv/hang; then sleep 599; fi
processes:
  web:
    run: python3 -m gunicorn --threads 4 --bind 0.0.0.0:$PORT 'django.core.wsgi:get_wsgi_application()'
    count: 3
