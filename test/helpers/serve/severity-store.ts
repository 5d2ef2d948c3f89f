/** Application code whose correct and incorrect functions send similar requests. */
import { randomUUID } from 'node:crypto';
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DynamoDBDocument } from '@aws-sdk/lib-dynamodb';

export const db = DynamoDBDocument.from(new DynamoDBClient({ region: 'local' }));
export const TableName = 'things';
export const key = (p: string, s = 'a') => ({ p, s });
const ifNew = { TableName, ConditionExpression: 'attribute_not_exists(p)' };
const partition = (p: string) => ({
  TableName,
  KeyConditionExpression: 'p = :p',
  ExpressionAttributeValues: { ':p': p },
});

export async function add(p: string) {
  for (const s of ['a', 'b']) {
    await db.put({ TableName, Item: { p, s, stock: 5, phase: 'new', field20: 1 } });
  }
}

async function read(p: string) {
  return (await db.get({ TableName, Key: key(p), ConsistentRead: true })).Item!;
}

export async function brokenLoop(p: string) {
  const items = [];
  let ExclusiveStartKey: Record<string, unknown> | undefined;
  do {
    const page = await db.query({ ...partition(p), ExclusiveStartKey });
    items.push(...page.Items!);
  } while (ExclusiveStartKey !== undefined);
  return items;
}

export async function brokenRetry(p: string) {
  const RequestItems = { [TableName]: { Keys: [key(p), key(p, 'b')] } };
  const { Responses, UnprocessedKeys } = await db.batchGet({ RequestItems });
  if (UnprocessedKeys?.length) await db.batchGet({ RequestItems: UnprocessedKeys });
  return Responses![TableName]!;
}

export async function firstPage(p: string) {
  const { Items = [] } = await db.query(partition(p));
  if (Items.length === 0) return null;
  return Items;
}

export async function exists(p: string) {
  const { Items = [] } = await db.query(partition(p));
  return Items.length > 0;
}

export async function isEmpty() {
  const response = await db.scan({ TableName });
  return !response.Count;
}

export async function wholePage() {
  const response = await db.scan({ TableName });
  return response;
}

export function wholeBatch(p: string) {
  return db.batchGet({ RequestItems: { [TableName]: { Keys: [key(p), key(p, 'b')] } } });
}

export async function buy(p: string) {
  const item = await read(p);
  const order = { Put: { ...ifNew, Item: key(randomUUID()) } };
  const stock = { Put: { TableName, Item: { ...item, stock: item.stock - 1 } } };
  await db.transactWrite({ TransactItems: [order, stock] });
}

export async function buyAfterOrder(p: string) {
  await db.put({ ...ifNew, Item: key(randomUUID()) });
  const item = await read(p);
  await db.put({ TableName, Item: { ...item, stock: item.stock - 1 } });
}

export async function buyWithLock(p: string) {
  await db.put({ ...ifNew, Item: key(`lock-${p}`) });
  const item = await read(p);
  await db.put({ TableName, Item: { ...item, stock: item.stock - 1 } });
}

export async function buyWithVersion(p: string) {
  const [item, root] = [await read(p), await read('root')];
  const Update = {
    ...{ TableName, Key: key('root'), UpdateExpression: 'ADD revision :one' },
    ConditionExpression: 'revision = :old',
    ExpressionAttributeValues: { ':old': root.revision, ':one': 1 },
  };
  const Put = { TableName, Item: { ...item, stock: item.stock - 1 } };
  await db.transactWrite({ TransactItems: [{ Update }, { Put }] });
}

export async function evict(p: string) {
  if ((await read(p)).phase !== 'new') return;
  await db.delete({ TableName, Key: key(p), ConditionExpression: 'attribute_exists(p)' });
}

export async function evictSafely(p: string) {
  if ((await read(p)).owned) return;
  await db.delete({ TableName, Key: key(p), ConditionExpression: 'attribute_not_exists(owned)' });
}

export async function clear(p: string) {
  const { Items = [] } = await db.query({ ...partition(p), Limit: 10 });
  for (const { s } of Items) await db.delete({ TableName, Key: key(p, s) });
}

async function mark(p: string, phase: string) {
  const values = { ExpressionAttributeValues: { ':p': phase } };
  await db.update({ TableName, Key: key(p), UpdateExpression: 'SET phase = :p', ...values });
}

export async function ship(p: string) {
  const { phase } = await read(p);
  if (phase === 'new') await mark(p, 'shipped');
}

export async function cancel(p: string) {
  const { phase } = await read(p);
  if (phase === 'new') await mark(p, 'canceled');
}

export async function addFirstTag(p: string) {
  const { tags = [] } = await read(p);
  await db.update({
    ...{ TableName, Key: key(p), UpdateExpression: 'SET score = :score, tags = :tags' },
    ExpressionAttributeValues: { ':score': 1, ':tags': [...tags, 'sale'] },
  });
}

export async function countFirstView(p: string) {
  const item = await read(p);
  const values = { ExpressionAttributeValues: { ':n': (item.viewCount ?? 0) + 1 } };
  await db.update({ TableName, Key: key(p), UpdateExpression: 'SET viewCount = :n', ...values });
}

export async function countAtomically(p: string) {
  if ((await read(p)).viewCount > 10) return;
  const values = { ExpressionAttributeValues: { ':n': 1 } };
  await db.update({ TableName, Key: key(p), UpdateExpression: 'ADD viewCount :n', ...values });
}

export async function claim(p: string) {
  if ((await read(p)).assignee) return;
  const values = { ExpressionAttributeValues: { ':a': 'ann' } };
  await db.update({ TableName, Key: key(p), UpdateExpression: 'SET assignee = :a', ...values });
}

export async function setTags(p: string, input = { tags: ['sale'] }) {
  if (!(await read(p))) return;
  const values = { ExpressionAttributeValues: { ':tags': input.tags } };
  await db.update({ TableName, Key: key(p), UpdateExpression: 'SET tags = :tags', ...values });
}

export async function replace(p: string) {
  const item = await read(p);
  if (item === undefined) throw new Error('The item was not found.');
  await db.put({ TableName, Item: { p: item.p, s: item.s, phase: 'new', stock: 4 } });
}
