from django.db import models


class Message(models.Model):
    team = models.ForeignKey("auth.Group", models.CASCADE)
    author = models.CharField(max_length=150)
    client_id = models.CharField(max_length=64)  # The page chooses it, and repeats it in each retry.
    text = models.CharField(max_length=500)

    class Meta:
        constraints = (models.UniqueConstraint(fields=["team", "author", "client_id"], name="stored_once"),)
