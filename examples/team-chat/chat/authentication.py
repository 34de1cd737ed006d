from rest_framework_simplejwt.authentication import JWTAuthentication
from rest_framework_simplejwt.exceptions import InvalidToken
from rest_framework_simplejwt.token_blacklist.models import BlacklistedToken
from rest_framework_simplejwt.tokens import Token


def has_logged_out(token: Token) -> bool:
    return BlacklistedToken.objects.filter(token__jti=token.get("sid")).exists()


class LoginAuthentication(JWTAuthentication):
    def get_validated_token(self, raw_token: bytes) -> Token:
        token = super().get_validated_token(raw_token)
        if has_logged_out(token):
            raise InvalidToken("The user has logged out.")
        return token
