/** Reads the records of a table as they are stored. */
import { type DynamoDBClient, GetItemCommand, ScanCommand } from '@aws-sdk/client-dynamodb';

/** Returns the text of a map's catalog record. */
export async function catalogRecordOf(client: DynamoDBClient, TableName: string, map: string) {
  const Key = { p: { S: 'maps' }, s: { B: Buffer.from(map) } };
  const { Item } = await client.send(new GetItemCommand({ TableName, Key }));
  return Buffer.from(Item!.v!.B!).toString();
}

/** Counts the claim records that the table's TTL would never remove. */
export async function lastingClaimCountOf(client: DynamoDBClient, TableName: string) {
  const { Items = [] } = await client.send(new ScanCommand({ TableName, ConsistentRead: true }));
  return Items.filter(({ p, e }) => p!.S!.endsWith('!') && e === undefined).length;
}
