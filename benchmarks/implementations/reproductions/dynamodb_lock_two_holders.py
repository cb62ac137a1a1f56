"""python-dynamodb-lock 0.9.1, without happysim: a holder whose heartbeat hangs gets no warning.

The client is boto3, and DynamoDB is a fake that stores one item. All times are the defaults.
"""

import os
import time
from datetime import timedelta

import boto3
from private_http import serve
from python_dynamodb_lock.python_dynamodb_lock import DynamoDBLockClient

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
os.environ["AWS_CONFIG_FILE"] = os.devnull
os.environ["AWS_SHARED_CREDENTIALS_FILE"] = os.devnull
VERSION = "record_version_number"
item = {}


def dynamodb(request, body):
    if request.headers["X-Amz-Target"].endswith("GetItem"):
        return 200, {"Item": item} if item else {}
    values = body.get("ExpressionAttributeValues", {})
    if values.get(":old_rvn") != item.get(VERSION):
        return 400, {"__type": "ConditionalCheckFailedException"}
    item.update(body.get("Item") or {VERSION: values[":new_rvn"]})
    return 200, {}


def acquire(name):
    """Wait for the lock. Return it, and the event that cuts its holder off."""
    url, is_cut = serve(dynamodb)
    session = boto3.Session("fake", "fake", region_name="fake")
    locks = DynamoDBLockClient(session.resource("dynamodb", endpoint_url=url), owner_name=name)
    lock = locks.acquire_lock(
        "job",
        retry_timeout=timedelta(minutes=1),
        app_callback=lambda code, _: print(name, "is warned:", code),
    )
    return lock, is_cut


first, cut = acquire("ann")
cut.set()
began = time.monotonic()
second, _ = acquire("bob")
print(f"{time.monotonic() - began:.0f} s after the cut: ann {first.status}, bob {second.status}")
