/** Tables of DynamoDB's API whose processes are killed while they write. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { Cluster } from '../../../lib/index.ts';
import { crashedTable } from '../../helpers/crash/crashed-table.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const child = fileURLToPath(new URL('../../helpers/crash/tables-child.ts', import.meta.url));

async function killWhileWriting(dataDir: string, writeCount: number): Promise<void> {
  const started = spawn(process.execPath, ['--no-warnings', child, dataDir], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exit = once(started, 'exit');
  let count = 0;
  for await (const _ of createInterface({ input: started.stdout })) {
    if (++count === writeCount) started.kill('SIGKILL');
  }
  const [, signal] = await exit;
  if (signal !== 'SIGKILL') throw new Error('the process ended by itself');
}

test('secondary indexes match their table after the process is killed during writes', async (t) => {
  const dataDir = temporaryFolder(t);
  for (const writeCount of [100, 200]) await killWhileWriting(dataDir, writeCount);
  const cluster = await Cluster.open({ dataDir });
  t.teardown(() => cluster.close());
  const service = new DynamoService(cluster, noFaults);
  t.teardown(() => service.close());
  const { TableName, GlobalSecondaryIndexes: indexes } = crashedTable;
  const read = async (IndexName?: string) => {
    const request = { TableName, IndexName, ConsistentRead: IndexName === undefined };
    const { Items } = (await service.request('Scan', request)) as { Items: object[] };
    return Items.map((item) => JSON.stringify(item)).sort();
  };
  const items = await read();
  t.true(items.length > 50);
  for (const { IndexName } of indexes) {
    const entries = await askUntil(
      () => read(IndexName),
      (found) => found.join() === items.join(),
    );
    t.deepEqual(entries, items, IndexName);
  }
});
