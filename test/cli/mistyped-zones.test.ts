/** A mistyped zone is rejected or reported, so it cannot turn zones off unnoticed. */
import { openReplCluster } from '../helpers/command/repl-cluster.ts';
import { nextWarning } from '../helpers/runner/next-warning.ts';
import test from '../helpers/runner/serial.ts';

test('a ring change cannot leave a node outside the zones', async (t) => {
  const { cluster, run, rejects } = await openReplCluster(t, { nodes: 3, zones: 3, partitions: 8 });
  const message = /zones work only if every node is in one \(use zone-1, zone-2, zone-3 /;
  for (const rack of ['zone2', 'zone-02', 'znoe-2', '2', 'none']) {
    await rejects(`join d rack=${rack}`, message);
    await rejects(`rack a ${rack}`, message);
  }
  await rejects('rack a,b,c zone1', message);
  await t.throwsAsync(cluster.plan().replace('a', 'd', { rack: 'zone1' }).commit(), { message });
  t.deepEqual(cluster.nodeIds, ['a', 'b', 'c']);
  await run('freeze a', 'join d rack="zone-4"', 'replace d e', 'thaw a', 'wait');
  t.like(cluster.ring().members.at(-1), { id: 'e', rack: 'zone-4' });
  await run('rack a,b,c,e none', 'wait', 'rack a zone-1');
  await rejects('rack b zone2', /rack "zone2"/);
});

test('a cluster with a node outside its zones reports that node until it is assigned', async (t) => {
  const warned = nextWarning(/RINGLET_ZONES_OFF/);
  const nodes = ['zone-1', 'zone2'].map((rack, index) => ({ id: 'ab'[index]!, rack }));
  const { run } = await openReplCluster(t, { nodes, partitions: 8 });
  t.regex((await run('status')).join(), /Zones are off.* b \(rack "zone2"\)/);
  await warned;
  t.notRegex((await run('rack b zone-2', 'wait', 'status')).join(), /Zones are off/);
});
