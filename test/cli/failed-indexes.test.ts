/** `status` and `ringlet inspect` list the failed indexes. */
import test from 'ava';
import { Cluster } from '../../lib/index.ts';
import { runCommand } from '../helpers/command/command.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

test('status and inspect show a failed index until it is rebuilt or removed', async (t) => {
  t.timeout(300_000);
  const dataDir = temporaryFolder(t);
  await using cluster = await Cluster.open({
    dataDir,
    nodes: 3,
    threads: 0,
    shared: true,
    requestTimeoutMs: 60_000,
  });
  await cluster.map('m').setMany([
    ['a', { n: 1, x: {} }],
    ['b', { n: 1 }],
  ]);
  const map = cluster.map('m', { indexes: { byN: { fields: 'n', unique: true }, byX: 'x' } });
  for (const index of ['byN', 'byX']) await t.throwsAsync(map.count({ index }));
  const commands = [
    ['ctl', '--data', dataDir, 'status'],
    ['inspect', dataDir],
  ];
  await cluster.node('a').kill();
  for (const command of commands) {
    const { stdout } = await runCommand(command);
    t.regex(stdout, /"byN" of the map "m" has failed, because two items/);
    t.regex(stdout, /"byX" of the map "m" has failed, because an item/);
  }
  // The stopped node keeps the outdated definitions.
  await map.delete('a');
  await map.count({ index: 'byN' });
  await map.removeIndex('byX');
  for (const command of commands) t.notRegex((await runCommand(command)).stdout, /has failed/);
});
