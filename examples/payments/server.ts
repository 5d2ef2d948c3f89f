/**
 * An Express service that charges orders in DynamoDB. It has a bug, which `workload.ts` finds.
 * With `FIXED=1` in the environment, it runs the correction instead.
 */
import { DynamoDBClient, UpdateItemCommand } from '@aws-sdk/client-dynamodb';
import express from 'express';

const dynamo = new DynamoDBClient();

/** The SDK repeats a request whose response was lost, and `ADD` then charges the order again. */
const charge = process.env.FIXED
  ? 'SET charged = if_not_exists(charged, :cents)'
  : 'ADD charged :cents';

const app = express();

app.post('/orders/:id/charge', express.json(), async (request, response) => {
  const { Attributes } = await dynamo.send(
    new UpdateItemCommand({
      TableName: 'orders',
      Key: { id: { S: request.params.id } },
      UpdateExpression: charge,
      ExpressionAttributeValues: { ':cents': { N: String(request.body.cents) } },
      ReturnValues: 'UPDATED_NEW',
    }),
  );
  response.json({ charged: Number(Attributes?.charged?.N) });
});

app.listen(3000);
