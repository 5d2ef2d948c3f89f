"""A boto3 program in the style of boto3's documentation. Its argument is the server's URL.

It fails at the first response that differs from DynamoDB's. The server processes batches partially.
"""
import sys
from decimal import Decimal

import boto3
from boto3.dynamodb.conditions import Attr, Key

place = {
    "endpoint_url": sys.argv[1],
    "region_name": "eu-central-1",
    "aws_access_key_id": "test",
    "aws_secret_access_key": "test",
}
resource = boto3.resource("dynamodb", **place)
client = resource.meta.client


def keys(partition, sort):
    return [
        {"AttributeName": partition, "KeyType": "HASH"},
        {"AttributeName": sort, "KeyType": "RANGE"},
    ]


def index(name, partition, sort, projection):
    units = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}
    return {
        "IndexName": name,
        "KeySchema": keys(partition, sort),
        "Projection": projection,
        "ProvisionedThroughput": units,
    }


films = resource.create_table(
    TableName="boto3-films",
    KeySchema=keys("year", "title"),
    AttributeDefinitions=[
        {"AttributeName": name, "AttributeType": kind}
        for name, kind in [("year", "N"), ("title", "S"), ("director", "S"), ("rating", "N")]
    ],
    GlobalSecondaryIndexes=[
        index("byDirector", "director", "rating", {"ProjectionType": "ALL"}),
        index("byTitle", "title", "year", {"ProjectionType": "KEYS_ONLY"}),
    ],
    ProvisionedThroughput={"ReadCapacityUnits": 5, "WriteCapacityUnits": 5},
    StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
)
films.wait_until_exists()
films.reload()
assert films.table_status == "ACTIVE", films.table_status

# The batch writer retries unprocessed items.
with films.batch_writer() as batch:
    for number in range(60):
        batch.put_item(
            Item={
                "year": 1990 + number % 2,
                "title": f"Film {number:02}",
                "director": f"director {number % 3}",
                "rating": Decimal(number) / 10,
                "info": {"tags": {"a", "b"}, "poster": b"\x00\xff", "none": None, "parts": [1, True]},
            }
        )

first = {"year": 1990, "title": "Film 00"}
film = films.get_item(Key=first, ConsistentRead=True)["Item"]
assert film["info"]["tags"] == {"a", "b"}, film
assert film["info"]["poster"].value == b"\x00\xff", film
assert film["info"]["parts"] == [Decimal(1), True], film

answer = films.update_item(
    Key=first,
    UpdateExpression="SET rating = :rating, seen = if_not_exists(seen, :zero) + :one",
    ConditionExpression=Attr("rating").lt(3) & Attr("info.none").exists(),
    ExpressionAttributeValues={":rating": Decimal("5.25"), ":zero": 0, ":one": 1},
    ReturnValues="UPDATED_NEW",
)
assert answer["Attributes"] == {"rating": Decimal("5.25"), "seen": 1}, answer
try:
    films.put_item(Item=first, ConditionExpression=Attr("title").not_exists())
    raise AssertionError("the film is there already")
except client.exceptions.ConditionalCheckFailedException:
    pass

best = films.query(
    IndexName="byDirector",
    KeyConditionExpression=Key("director").eq("director 0") & Key("rating").gte(Decimal("5.1")),
    ScanIndexForward=False,
)
assert [item["title"] for item in best["Items"]] == ["Film 57", "Film 54", "Film 00", "Film 51"], best

pages = list(
    client.get_paginator("query").paginate(
        TableName="boto3-films",
        KeyConditionExpression=Key("year").eq(1991),
        PaginationConfig={"PageSize": 7},
    )
)
assert [page["Count"] for page in pages] == [7, 7, 7, 7, 2], pages

wanted = {"boto3-films": {"Keys": [{"year": 1990, "title": f"Film {n:02}"} for n in range(0, 20, 2)]}}
found = []
while wanted:
    answer = resource.batch_get_item(RequestItems=wanted)
    found += answer["Responses"].get("boto3-films", [])
    wanted = answer["UnprocessedKeys"]
assert len(found) == 10, found


def replace(title, new_title):
    """Moves a film if it exists."""
    client.transact_write_items(
        TransactItems=[
            {
                "Delete": {
                    "TableName": "boto3-films",
                    "Key": {"year": 1990, "title": title},
                    "ConditionExpression": "attribute_exists(title)",
                }
            },
            {"Put": {"TableName": "boto3-films", "Item": {"year": 1990, "title": new_title}}},
        ]
    )


replace("Film 02", "Film A")
try:
    replace("Film 02", "Film B")
    raise AssertionError("the film has gone")
except client.exceptions.TransactionCanceledException as error:
    reasons = [reason["Code"] for reason in error.response["CancellationReasons"]]
    assert reasons == ["ConditionalCheckFailed", "None"], reasons
assert "Item" not in films.get_item(Key={"year": 1990, "title": "Film B"}, ConsistentRead=True)

client.update_time_to_live(
    TableName="boto3-films",
    TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"},
)
state = client.describe_time_to_live(TableName="boto3-films")["TimeToLiveDescription"]
assert state == {"TimeToLiveStatus": "ENABLED", "AttributeName": "expires"}, state

streams = boto3.client("dynamodbstreams", **place)
arn = films.latest_stream_arn
names = []
for shard in streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]:
    iterator = streams.get_shard_iterator(
        StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON"
    )["ShardIterator"]
    while iterator:
        answer = streams.get_records(ShardIterator=iterator)
        names += [record["eventName"] for record in answer["Records"]]
        iterator = answer.get("NextShardIterator") if answer["Records"] else None
assert {name: names.count(name) for name in names} == {"INSERT": 61, "MODIFY": 1, "REMOVE": 1}, names

films.delete_item(Key=first)
films.delete()
films.wait_until_not_exists()
assert "boto3-films" not in [table.name for table in resource.tables.all()]
