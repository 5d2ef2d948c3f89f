/**
 * Application code as compilers emit it for engines without `await`, so it has no async stack
 * traces. It increments twice if a response is lost.
 */
import { type DynamoDBClient, UpdateItemCommand } from '@aws-sdk/client-dynamodb';

type Steps = Generator<Promise<unknown>, unknown, unknown>;

function run(steps: Steps): Promise<unknown> {
  const step = (value: unknown): Promise<unknown> => {
    const { done, value: next } = steps.next(value);
    return done ? Promise.resolve(next) : Promise.resolve(next).then(step);
  };
  return step(undefined);
}

export function countVisit(client: DynamoDBClient): Promise<unknown> {
  return run(
    (function* (): Steps {
      yield Promise.resolve();
      return yield client.send(
        new UpdateItemCommand({
          TableName: 'pages',
          Key: { id: { S: 'home' } },
          UpdateExpression: 'ADD visits :one',
          ExpressionAttributeValues: { ':one': { N: '1' } },
          ReturnValues: 'UPDATED_NEW',
        }),
      );
    })(),
  );
}
