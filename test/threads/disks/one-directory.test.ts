/** Tests opening a single-directory cluster when the files of some nodes cannot be opened. */

import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Cluster } from '../../../lib/index.ts';
import test from '../../helpers/runner/serial.ts';
import { eventsOf, setItems, valuesOf, writeRound } from '../../helpers/store/several-folders.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('one node that cannot be opened stays down and is retried, but two such nodes fail the open', async (t) => {
  const options = { dataDir: temporaryFolder(t), nodes: 3, partitions: 8 };
  await writeRound(options, 1);
  const logOf = (id: string) => path.join(options.dataDir, `${id}.db-log0`);
  // Permissions would not keep out root. A log of this size is refused, and it takes no space.
  for (const id of ['a', 'b']) {
    fs.writeFileSync(logOf(id), '');
    fs.truncateSync(logOf(id), 2 * os.totalmem());
  }
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_STORE_FAILED' });
  fs.rmSync(logOf('b'));
  await using cluster = await Cluster.open(options);
  const events = eventsOf(cluster);
  const down = await events.next(({ type }) => type === 'down');
  t.regex(JSON.stringify(down), /failed to start and will keep retrying: .*a\.db/);
  t.deepEqual(await valuesOf(cluster), [1]);
  await setItems(cluster, 2);
  fs.rmSync(logOf('a'));
  await events.next(({ type, node }) => type === 'up' && node === 'a');
  t.deepEqual(await valuesOf(cluster), [2]);
});
