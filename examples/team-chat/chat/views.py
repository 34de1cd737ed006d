import logging
from contextlib import suppress
from datetime import timedelta

from django.conf import settings
from django.contrib.auth.models import Group, User
from django.db import transaction
from django.shortcuts import get_object_or_404
from rest_framework.decorators import (
    api_view,
    authentication_classes,
    permission_classes,
)
from rest_framework.permissions import IsAdminUser
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.serializers import ModelSerializer
from rest_framework_simplejwt.authentication import JWTAuthentication
from rest_framework_simplejwt.exceptions import TokenError
from rest_framework_simplejwt.serializers import TokenObtainPairSerializer
from rest_framework_simplejwt.token_blacklist import models as blacklist
from rest_framework_simplejwt.tokens import AccessToken, Token, UntypedToken
from rest_framework_simplejwt.views import TokenRefreshView
from wingbeat import Api, WingbeatError

from .authentication import has_logged_out
from .models import Message

api = Api("http://127.0.0.1:4000", settings.WINGBEAT_API_KEY)


class TeamToken(Token):
    token_type = "team"  # Django accepts only "access" tokens for login.
    lifetime = timedelta(minutes=5)


class MessageSerializer(ModelSerializer):
    class Meta:
        model = Message
        fields = ("id", "client_id", "author", "text")
        read_only_fields = ("author",)


class LoginSerializer(TokenObtainPairSerializer):
    @classmethod
    def get_token(cls, user: User) -> Token:
        refresh = super().get_token(user)
        refresh["sid"] = refresh["jti"]  # The session ID. Simple JWT copies it into each access token.
        return refresh


class RefreshView(TokenRefreshView):
    def post(self, request: Request) -> Response:
        with suppress(TokenError):  # Simple JWT returns 401 for an invalid or expired token.
            if has_logged_out(UntypedToken(request.data.get("refresh", ""))):
                return Response(status=410)
        access = super().post(request).data["access"]
        return Response({"token": access, "id": AccessToken(access)["user_id"]})


@api_view(["POST"])
@authentication_classes([JWTAuthentication])  # Accepts a session that has ended, so that a failed logout can be retried.
def logout(request: Request) -> Response:
    session = request.auth["sid"]
    blacklist.BlacklistedToken.objects.get_or_create(token=blacklist.OutstandingToken.objects.get(jti=session))
    transaction.on_commit(lambda: api.revoke_session(request.user.id, session))
    return Response(status=204)


@api_view(["GET"])
def me(request: Request) -> Response:
    return Response({"id": request.user.id, "teams": request.user.groups.values("id", "name")})


@api_view(["POST"])
def team_token(request: Request, team_id: int) -> Response:
    token = TeamToken.for_user(request.user)  # Sets user_id and iat. Must come before the check.
    team = get_object_or_404(request.user.groups, id=team_id)
    token["sid"] = request.auth["sid"]
    token["topics"] = {f"team:{team.id}": ["presence"]}
    token["info"] = {"name": request.user.username}
    return Response({"token": str(token), "id": request.user.id})


@transaction.non_atomic_requests  # The message is committed before its broadcast.
@api_view(["GET", "POST"])
def messages(request: Request, team_id: int) -> Response:
    if request.method == "GET":
        team = get_object_or_404(request.user.groups, id=team_id)
        return Response(MessageSerializer(team.message_set.order_by("-id")[:50], many=True).data)
    posted = MessageSerializer(data=request.data)
    posted.is_valid(raise_exception=True)
    key = {"team_id": team_id, "author": request.user.username, "client_id": posted.validated_data["client_id"]}
    if not Message.objects.filter(**key).exists():  # A stored message is confirmed even if its author has been removed.
        get_object_or_404(request.user.groups, id=team_id)
    message, _ = Message.objects.get_or_create(**key, defaults=posted.validated_data)
    data = MessageSerializer(message).data
    try:
        api.broadcast(f"team:{team_id}", "message", data)
    except WingbeatError:
        logging.getLogger(__name__).exception("the broadcast failed")
        return Response(status=503)  # The page retries.
    return Response(data)


@api_view(["PUT", "DELETE"])
@permission_classes([IsAdminUser])
def member(request: Request, team_id: int, name: str) -> Response:
    team = get_object_or_404(Group, id=team_id)
    user = get_object_or_404(User, username=name)
    if request.method == "PUT":
        user.groups.add(team)
    else:
        user.groups.remove(team)
        transaction.on_commit(lambda: api.revoke_topics(user.id, f"team:{team.id}"))
    transaction.on_commit(lambda: api.broadcast(f"inbox:{user.id}", "teams_changed"), robust=True)
    return Response(status=204)
