"""The backend of a chat whose page uses the AI SDK with `useLiveChat`. Start with `stored_chat`."""

from wingbeat.ai_sdk._chat import AsyncStoredChat, StoredChat, stored_chat
from wingbeat.ai_sdk._message import Message
from wingbeat.ai_sdk._routes import Reply
from wingbeat.ai_sdk._rules import Changes
from wingbeat.ai_sdk._writer import Turn

__all__ = ["AsyncStoredChat", "Changes", "Message", "Reply", "StoredChat", "Turn", "stored_chat"]
