/**
 * A process that writes to a table with two global indexes until it is killed. Its argument is the
 * data directory. It prints a line for each acknowledged write.
 */
import fs from 'node:fs';
import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { Cluster } from '../../../lib/index.ts';
import { crashedTable, itemCount } from './crashed-table.ts';

const [dataDir] = process.argv.slice(2) as [string];
const cluster = await Cluster.open({ dataDir, durability: 'normal' });
const service = new DynamoService(cluster, noFaults);
const { TableName } = crashedTable;
await service.request('CreateTable', crashedTable).catch((error: Error) => {
  if (error.name !== 'ResourceInUseException') throw error;
});

async function write(writer: number): Promise<never> {
  for (let turn = writer; ; turn += 7) {
    const id = { S: `item ${turn % itemCount}` };
    const team = { S: `team ${(turn * 31) % 5}` };
    const request = turn % 4 === 0 ? { Key: { id } } : { Item: { id, team, day: team } };
    const operation = turn % 4 === 0 ? 'DeleteItem' : 'PutItem';
    await service.request(operation, { TableName, ...request });
    fs.writeSync(1, 'written\n');
  }
}

await Promise.all(Array.from({ length: 16 }, (_, writer) => write(writer)));
