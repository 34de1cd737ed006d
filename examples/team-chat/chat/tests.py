from unittest.mock import patch

from django.contrib.auth.models import User
from rest_framework.test import APITestCase

from .views import TeamToken


class TeamTests(APITestCase):
    def test_a_removed_member_loses_the_topic(self) -> None:
        ann = User.objects.create_user("ann", is_staff=True)
        ann.groups.create(id=1, name="Design")
        self.client.force_authenticate(ann, {"sid": "1"})
        token = TeamToken(self.client.post("/teams/1/token").data["token"])
        self.assertEqual(token["topics"], {"team:1": ["presence"]})

        with patch("chat.views.api", autospec=True) as api, self.captureOnCommitCallbacks(execute=True):
            self.client.delete("/teams/1/members/ann")
            api.revoke_topics.assert_not_called()  # The removal is not committed yet.
        api.revoke_topics.assert_called_once_with(ann.id, "team:1")
        self.assertEqual(self.client.post("/teams/1/token").status_code, 404)
