# Onward reads this file on every `git push` to the app. It detects Python, installs requirements.txt, and runs the
# processes in the Procfile.
kind: app
name: shop
spec:
  # The add-on gives the app its own database, and sets DATABASE_URL and the PG* variables.
  needs: [postgres]
  replicas: 2
  routes: [{host: shop.localhost}]
  health: {http_path: /}
  env: {TITLE: Corner shop}
  # The shop has no static files.
  build_env: {DISABLE_COLLECTSTATIC: '1'}
  jobs:
    report: {schedule: '0 3 * * *', run: python3 manage.py report}
  backup: {every_s: 900, failover: true}
