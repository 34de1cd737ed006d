"""The backend of the AI chat. `app.py` has the routes, and `worker.py` streams an answer."""
