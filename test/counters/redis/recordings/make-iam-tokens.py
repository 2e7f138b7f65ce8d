"""Writes iam-tokens.json: ElastiCache tokens signed by botocore at a fixed time.

    python3 -m venv /tmp/botocore && /tmp/botocore/bin/pip install botocore
    /tmp/botocore/bin/python test/counters/redis/recordings/make-iam-tokens.py
"""

import datetime
import json
import pathlib
from urllib.parse import urlencode

import botocore
import botocore.auth
import botocore.session
from botocore.model import ServiceId
from botocore.signers import RequestSigner

NOW = datetime.datetime(2026, 12, 23, 9, 5, 7, tzinfo=datetime.timezone.utc)
KEYS = {"accessKeyId": "AKIDEXAMPLE", "secretAccessKey": "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"}
LOGINS = [
    {"cacheName": "orders", "userId": "weir", "isServerless": False, "region": "eu-central-1"},
    {"cacheName": "orders-cache", "userId": "weir", "isServerless": True, "region": "us-east-1"},
    {"cacheName": "orders", "userId": "a b+c/é!*'()~", "isServerless": False, "region": "eu-central-1"},
]
SESSION_TOKENS = ["", "IQoJb3JpZ2luX2VjEXAMPLE//////////wEaDGV1+/="]


class FrozenClock(datetime.datetime):
    """A frozen clock for botocore."""

    @classmethod
    def now(cls, tz=None):
        return NOW if tz else NOW.replace(tzinfo=None)

    @classmethod
    def utcnow(cls):
        return NOW.replace(tzinfo=None)


def token(login, session_token):
    """Creates a token as the AWS examples do."""
    session = botocore.session.Session()
    session.set_credentials(KEYS["accessKeyId"], KEYS["secretAccessKey"], session_token or None)
    signer = RequestSigner(
        ServiceId("elasticache"), login["region"], "elasticache", "v4",
        session.get_credentials(), session.get_component("event_emitter"),
    )
    query = {"Action": "connect", "User": login["userId"]}
    if login["isServerless"]:
        query["ResourceType"] = "ServerlessCache"
    request = {
        "method": "GET", "url": f"https://{login['cacheName']}/?{urlencode(query)}",
        "body": {}, "headers": {}, "context": {},
    }
    url = signer.generate_presigned_url(
        request, operation_name="connect", expires_in=900, region_name=login["region"]
    )
    return url.removeprefix("https://")


botocore.auth.datetime.datetime = FrozenClock
if hasattr(botocore.auth, "get_current_datetime"):
    botocore.auth.get_current_datetime = lambda remove_tzinfo=True: FrozenClock.now(None if remove_tzinfo else datetime.timezone.utc)
cases = [
    {**login, "sessionToken": session_token, "token": token(login, session_token)}
    for login in LOGINS
    for session_token in SESSION_TOKENS
]
record = {"botocore": botocore.__version__, "now": NOW.isoformat(), "keys": KEYS, "cases": cases}
path = pathlib.Path(__file__).with_name("iam-tokens.json")
path.write_text(json.dumps(record, indent=2, ensure_ascii=False) + "\n", encoding="utf-8")
