/** The REPL summarizes a large cluster, and keeps the complete output available. */
import { openReplCluster } from '../helpers/command/repl-cluster.ts';
import test from '../helpers/runner/serial.ts';

test('the REPL summarizes a large cluster, except with `all` and in JSON results', async (t) => {
  const { cluster, repl, run, rejects } = await openReplCluster(t, {
    nodes: 63,
    zones: 3,
    durability: 'memory',
    dataDir: undefined,
  });
  const resultOf = async (line: string) => (await repl.execute(line)).result;
  await run('plan', 'join added');
  for (const command of ['status', 'ring', 'preview', 'stats']) {
    const summary = await run(command);
    t.true(
      summary.every((line) => line.length <= 100),
      command,
    );
    if (command !== 'stats') t.true(summary.length <= 24, command);
    const words = (await run(`${command} all`)).join(' ').split(' ');
    t.deepEqual(
      cluster.nodeIds.filter((id) => !words.includes(id)),
      [],
      command,
    );
  }
  t.deepEqual(await resultOf('ring'), cluster.ring());
  t.like(await resultOf('status'), { nodes: { length: 63 } });

  const { text, result } = await repl.execute('kill zone-2');
  t.deepEqual(text, ['b, e, h, k, n, q, t, w and 13 more killed']);
  t.is(String(result).split(', ').length, 21);
  t.regex((await run('events')).at(-1)!, /^\S+ +Each of 21 nodes .* is down/);
  const { owners } = cluster.ring();
  const failedCount = owners.filter((ids) => ids.includes('a') || ids.includes('d')).length;
  t.deepEqual((await run('kill a', 'freeze d', 'status')).slice(0, 8), [
    '63 nodes: 40 running, 22 down, 1 frozen',
    'zone running down frozen',
    'zone-1 19 1 1',
    'zone-2 0 21 0',
    'zone-3 21 0 0',
    'Nodes down: zone-2, a',
    'Nodes frozen: d',
    `Ring partitions: ${owners.length - failedCount} degraded, ${failedCount} without a majority`,
  ]);
  t.true(
    (await run('isolate zone-3', 'status')).includes('Network partition: zone-3 | zone-1, zone-2'),
  );
  await rejects('kill unknown', /Its nodes are a, b, c, d, e, f, g, h and 55 more,/);
});
