/**
 * A DynamoDB bookshop with five bugs that pass its tests but fail in production. To find them, run
 * `npx ringlet try -- node --test shop/shop.test.ts` (see `docs/testing.md`). `fixed.ts` fixes them.
 */
import { CreateTableCommand, DynamoDBClient } from '@aws-sdk/client-dynamodb';
import {
  BatchWriteCommand,
  DynamoDBDocumentClient,
  GetCommand,
  QueryCommand,
  TransactWriteCommand,
  UpdateCommand,
} from '@aws-sdk/lib-dynamodb';

export const db = DynamoDBDocumentClient.from(new DynamoDBClient());

export async function createTables(): Promise<void> {
  const attribute = (AttributeName: string) => ({ AttributeName, AttributeType: 'S' }) as const;
  const key = (AttributeName: string, KeyType: 'HASH' | 'RANGE' = 'HASH') => ({
    AttributeName,
    KeyType,
  });
  for (const TableName of ['carts', 'pages', 'books']) {
    const AttributeDefinitions = [attribute('id')];
    const KeySchema = [key('id')];
    const BillingMode = 'PAY_PER_REQUEST';
    await db.send(
      new CreateTableCommand({ TableName, BillingMode, AttributeDefinitions, KeySchema }),
    );
  }
  await db.send(
    new CreateTableCommand({
      TableName: 'orders',
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [attribute('customer'), attribute('book'), attribute('state')],
      KeySchema: [key('customer'), key('book', 'RANGE')],
      GlobalSecondaryIndexes: [
        {
          IndexName: 'byState',
          KeySchema: [key('customer'), key('state', 'RANGE')],
          Projection: { ProjectionType: 'ALL' },
        },
      ],
    }),
  );
}

/** Adds a book to the customer's cart and returns all books in the cart. */
export async function addToCart(customer: string, book: string): Promise<string[]> {
  const Key = { id: customer };
  await db.send(
    new UpdateCommand({
      TableName: 'carts',
      Key,
      UpdateExpression: 'ADD books :books',
      ExpressionAttributeValues: { ':books': new Set([book]) },
    }),
  );
  const { Item: cart } = await db.send(new GetCommand({ TableName: 'carts', Key }));
  return [...(cart?.books ?? [])];
}

export async function countVisit(page: string): Promise<void> {
  await db.send(
    new UpdateCommand({
      TableName: 'pages',
      Key: { id: page },
      UpdateExpression: 'ADD visits :one',
      ExpressionAttributeValues: { ':one': 1 },
    }),
  );
}

/** Adds up to 25 books, the limit of one batch, with a stock of 5 each. */
export async function addBooks(books: readonly string[]): Promise<void> {
  const puts = books.map((id) => ({ PutRequest: { Item: { id, count: 5 } } }));
  await db.send(new BatchWriteCommand({ RequestItems: { books: puts } }));
}

/** Atomically decrements the stock and records the order. Throws if the book is out of stock. */
export async function order(customer: string, book: string): Promise<void> {
  await db.send(
    new TransactWriteCommand({
      TransactItems: [
        {
          Update: {
            TableName: 'books',
            Key: { id: book },
            UpdateExpression: 'ADD #count :less',
            ConditionExpression: '#count > :none',
            ExpressionAttributeNames: { '#count': 'count' },
            ExpressionAttributeValues: { ':less': -1, ':none': 0 },
          },
        },
        { Put: { TableName: 'orders', Item: { customer, book, state: 'open' } } },
      ],
    }),
  );
}

/** Orders a book and returns the customer's open orders, including the new one. */
export async function checkOut(customer: string, book: string): Promise<string[]> {
  await order(customer, book);
  return openOrders(customer);
}

/** Returns the books in the customer's open orders. */
export async function openOrders(customer: string): Promise<string[]> {
  const { Items: orders = [] } = await db.send(
    new QueryCommand({
      TableName: 'orders',
      IndexName: 'byState',
      KeyConditionExpression: 'customer = :customer AND #state = :open',
      ExpressionAttributeNames: { '#state': 'state' },
      ExpressionAttributeValues: { ':customer': customer, ':open': 'open' },
    }),
  );
  return orders.map(({ book }) => book);
}
