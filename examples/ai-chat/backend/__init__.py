"""The backend of the AI chat. `app.py` has the routes of a chat, and `worker.py` writes an answer."""
