"""Settings for gunicorn. With `--preload`, Django's database needs the monkey patch before Django is imported."""

from gevent import monkey

monkey.patch_all()

worker_class = "gevent"
preload_app = True
