/**
 * The bookshop from `shop.ts` with its five bugs fixed. `docs/testing.md` explains each fix.
 *
 * To check it, run `SHOP=./fixed.ts npx ringlet try -- node --test shop/shop.test.ts`.
 */
import { TransactionCanceledException } from '@aws-sdk/client-dynamodb';
import {
  BatchWriteCommand,
  type BatchWriteCommandInput,
  type BatchWriteCommandOutput,
  QueryCommand,
  TransactWriteCommand,
  type TransactWriteCommandInput,
  UpdateCommand,
} from '@aws-sdk/lib-dynamodb';
import { createTables, db } from './shop.ts';

export { createTables, db };

/**
 * Adds a book to the customer's cart and returns all books in the cart. The update itself returns
 * the new cart, so there is no separate read that could be stale.
 */
export async function addToCart(customer: string, book: string): Promise<string[]> {
  const { Attributes: cart } = await db.send(
    new UpdateCommand({
      TableName: 'carts',
      Key: { id: customer },
      UpdateExpression: 'ADD books :books',
      ExpressionAttributeValues: { ':books': new Set([book]) },
      ReturnValues: 'ALL_NEW',
    }),
  );
  return [...(cart?.books ?? [])];
}

/**
 * Counts a visit exactly once. The SDK adds an idempotency token to each transaction, so DynamoDB
 * does not apply it again when the SDK retries after a lost response.
 */
export async function countVisit(page: string): Promise<void> {
  await transact([
    {
      Update: {
        TableName: 'pages',
        Key: { id: page },
        UpdateExpression: 'ADD visits :one',
        ExpressionAttributeValues: { ':one': 1 },
      },
    },
  ]);
}

/** Adds up to 25 books, the limit of one batch, and retries any unprocessed items. */
export async function addBooks(books: readonly string[]): Promise<void> {
  const puts = books.map((id) => ({ PutRequest: { Item: { id, count: 5 } } }));
  let pending: BatchWriteCommandInput['RequestItems'] = { books: puts };
  while (pending !== undefined && Object.keys(pending).length > 0) {
    const batch = new BatchWriteCommand({ RequestItems: pending });
    const response: BatchWriteCommandOutput = await db.send(batch);
    pending = response.UnprocessedItems;
  }
}

/** Atomically decrements the stock and records the order. Throws if the book is out of stock. */
export async function order(customer: string, book: string): Promise<void> {
  await transact([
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
  ]);
}

/** Runs a transaction with up to five attempts, because the SDK does not retry conflicts. */
async function transact(TransactItems: TransactWriteCommandInput['TransactItems']): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await db.send(new TransactWriteCommand({ TransactItems }));
      return;
    } catch (error) {
      const reasons =
        error instanceof TransactionCanceledException ? (error.CancellationReasons ?? []) : [];
      const isConflict = reasons.some(({ Code }) => Code === 'TransactionConflict');
      if (!isConflict || attempt === 5) throw error;
    }
  }
}

/** Orders a book and returns the customer's open orders, including the new one. */
export async function checkOut(customer: string, book: string): Promise<string[]> {
  await order(customer, book);
  return openOrders(customer);
}

/**
 * Returns the books in the customer's open orders. It queries the table, because a global secondary
 * index does not support strongly consistent reads.
 */
export async function openOrders(customer: string): Promise<string[]> {
  const { Items: orders = [] } = await db.send(
    new QueryCommand({
      TableName: 'orders',
      ConsistentRead: true,
      KeyConditionExpression: 'customer = :customer',
      FilterExpression: '#state = :open',
      ExpressionAttributeNames: { '#state': 'state' },
      ExpressionAttributeValues: { ':customer': customer, ':open': 'open' },
    }),
  );
  return orders.map(({ book }) => book);
}
