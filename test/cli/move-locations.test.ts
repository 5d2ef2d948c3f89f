/** Tests the final report of `ringlet move --maps` about its source directory. */
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { openLocation } from '../../lib/dynamodb/move/command/store-location.ts';
import { Cluster } from '../../lib/index.ts';
import test from '../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

/** Opens a directory that no application has open, so the command becomes its host. */
async function openSource(t: ExecutionContext) {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await (await Cluster.open({ ...sharedOptions, dataDir })).close();
  const opening = { isTarget: false, restartWaitMs: 0 } as Parameters<typeof openLocation>[1];
  return { dataDir, source: await openLocation({ kind: 'directory', name: dataDir }, opening) };
}

test('map migration: the warning about a running application covers one that started after the command', async (t) => {
  const { dataDir, source } = await openSource(t);
  await using _ = source;
  t.deepEqual(await source.leftovers(), []);
  await SharedProcess.start(t, { dataDir });
  t.regex((await source.leftovers()).join(), /An application still has the source directory open/);
});

test('a failure to list the buckets does not fail the migration', async (t) => {
  const { source } = await openSource(t);
  await source[Symbol.asyncDispose]();
  t.regex((await source.leftovers()).join(), /checking the source for any failed: .*closed/);
});
