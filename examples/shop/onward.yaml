# onward apply -f onward.yaml && onward deploy db shop --from .
kind: app
name: db
spec:
  archive: db.tar.gz
  run: exec ./database serve
  protocol: tcp
  single: true
  # Where the cluster has keys: `secrets: {PGPASSWORD: NAME}`, here and below.
  env: {PGPASSWORD: change-me}
  backup:
    run: ./database dump
    restore: ./database load
    every_s: 900
    failover: true
---
kind: app
name: shop
spec:
  archive: shop.tar.gz
  # The Procfile says what runs.
  build: python3 -m pip install --quiet --no-compile --target site-packages --requirement requirements.txt
  replicas: 2
  routes: [{host: shop.localhost}]
  health: {http_path: /}
  env: {PYTHONPATH: site-packages, TITLE: Corner shop, PGPASSWORD: change-me}
  jobs:
    report: {schedule: '0 3 * * *', run: python3 manage.py report}
  backup: {every_s: 900, failover: true}
