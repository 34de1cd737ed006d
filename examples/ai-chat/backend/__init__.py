"""The backend of the AI chat. `app.py` has the routes of a chat, and `model.py` writes an answer."""
