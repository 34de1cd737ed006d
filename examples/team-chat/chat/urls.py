from django.urls import path
from django.views.generic import TemplateView
from rest_framework_simplejwt.views import TokenObtainPairView

from . import views

urlpatterns = [
    path("", TemplateView.as_view(template_name="index.html")),
    path("login", TokenObtainPairView.as_view(serializer_class=views.LoginSerializer)),
    path("logout", views.logout),
    path("refresh", views.RefreshView.as_view()),
    path("me", views.me),
    path("teams/<int:team_id>/token", views.team_token),
    path("teams/<int:team_id>/messages", views.messages),
    path("teams/<int:team_id>/members/<name>", views.member),
]
