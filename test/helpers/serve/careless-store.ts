/** Application code with mistakes that its tests do not notice, next to correct versions. */
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DynamoDBDocument } from '@aws-sdk/lib-dynamodb';

export const db = DynamoDBDocument.from(new DynamoDBClient({ region: 'local' }));
const TableName = 'games';

export async function firstPage(table: string) {
  const { Items = [] } = await db.scan({ TableName: table, ConsistentRead: true });
  return Items;
}

export async function endlessLoop() {
  for (;;) {
    const { LastEvaluatedKey } = await db.scan({ TableName, ConsistentRead: true });
    if (LastEvaluatedKey === undefined) return;
  }
}

export async function allPages() {
  let ExclusiveStartKey: Record<string, unknown> | undefined;
  do {
    const page = await db.scan({ TableName, ConsistentRead: true, ExclusiveStartKey });
    ExclusiveStartKey = page.LastEvaluatedKey;
  } while (ExclusiveStartKey !== undefined);
}

export async function onePage() {
  const { Items, LastEvaluatedKey } = await db.scan({ TableName, ConsistentRead: true });
  return { items: Items, cursor: LastEvaluatedKey };
}

export async function getMany(ids: readonly string[]) {
  const Keys = ids.map((id) => ({ id }));
  await db.batchGet({ RequestItems: { [TableName]: { Keys, ConsistentRead: true } } });
}

export async function join(id: string, player: string) {
  const { Item } = await db.get({ TableName, Key: { id }, ConsistentRead: true });
  await db.put({ TableName, Item: { ...Item, players: [...Item!.players, player] } });
}

export async function joinWithVersion(id: string, player: string) {
  const { Item } = await db.get({ TableName, Key: { id }, ConsistentRead: true });
  const next = { ...Item, players: [...Item!.players, player], version: Item!.version + 1 };
  const condition = { ConditionExpression: 'version = :v' };
  const values = { ExpressionAttributeValues: { ':v': Item!.version } };
  await db.put({ TableName, Item: next, ...condition, ...values }).catch(() => {});
}

export async function read(id: string) {
  return (await db.get({ TableName, Key: { id }, ConsistentRead: true })).Item;
}

/** Overwrites the players without reading them, so it cannot lose an update. */
export async function setPlayers(id: string, players: readonly string[]) {
  const values = { ExpressionAttributeValues: { ':p': players } };
  await db.update({ TableName, Key: { id }, UpdateExpression: 'SET players = :p', ...values });
}
