/** Zones, lists of nodes, locations and quorums in the REPL, on a real cluster. */
import test from 'ava';
import { openReplCluster } from '../helpers/command/repl-cluster.ts';

/** The zones are a,d and b,e and c,f. */
const ZONED = { nodes: 6, zones: 3 };

test.serial("the REPL's fault commands and `stats` accept zones and lists of nodes", async (t) => {
  const { cluster, repl, run } = await openReplCluster(t, ZONED);
  const resultOf = async (line: string) => (await repl.execute(line)).result;
  t.deepEqual(await run('kill zone-1,b,a'), ['a, d, b killed']);
  t.deepEqual(
    cluster.nodeIds.filter((id) => cluster.node(id).isUp),
    ['c', 'e', 'f'],
  );
  t.deepEqual(await run('freeze zone-2'), ['e frozen', 'b is down']);
  t.like(await resultOf('stats zone-2'), { b: null, e: { state: 'paused' } });
  t.like(await resultOf('stats e'), { state: 'paused' });
  await t.throwsAsync(run('freeze zone-1'), { code: 'RINGLET_NODE_STOPPED' });
  await run('thaw zone-2', 'wipe zone-1', 'restart b,zone-1', 'assert up zone-1,zone-2');
  t.deepEqual(await resultOf('slow-disk zone-3 5'), { ids: ['c', 'f'], delayMs: 5 });
  t.deepEqual(await resultOf('slow-disk c 0'), { id: 'c', delayMs: 0 });
  t.is(await cluster.node('f').diskDelayMs(), 5);
});

test.serial('network faults accept zones, and `isolate` keeps earlier partitions', async (t) => {
  const { cluster, run, rejects } = await openReplCluster(t, ZONED);
  const faultAfter = async (...lines: string[]) => (await run('heal', ...lines, 'status'))[7];
  t.is(await faultAfter('partition zone-1|zone-2,c'), 'Network partition: a,d|b,e,c|f');
  t.is(await faultAfter('isolate zone-1', 'isolate b'), 'Network partition: b|a,d|c,e,f');
  t.is(await faultAfter('link zone-1 zone-1,b loss=1'), 'Links a>d, a>b, d>a, d>b: loss=1');
  await rejects('partition zone-1|d', /Node d appears twice/);
  await rejects('isolate zone-1,zone-2,zone-3', /nothing to isolate them from/);
  await rejects('link a a loss=1', /to itself/);
  await rejects('block a a', /to itself/);
  await run('heal', 'link a b latencyMs=1', 'block zone-1 b,c', 'unblock a zone-2,c');
  t.deepEqual(await cluster.network.faults(), [
    { type: 'link', from: 'a', to: 'b', settings: { latencyMs: 1 } },
    ...['b', 'c'].map((to) => ({ type: 'block', from: 'd', to })),
  ]);
  t.regex((await run('events timeline')).join('\n'), /s block d c\n[\d.]+s unblock a b\n/);
});

test.serial(
  'an unknown node or zone in a list fails the whole command, and the error lists the valid names',
  async (t) => {
    const { cluster, run, rejects } = await openReplCluster(t, ZONED);
    const before = await run('status');
    for (const line of [
      ...[
        'kill %',
        'restart %',
        'wipe %',
        'corrupt %',
        'freeze %',
        'thaw %',
        'slow-disk % 5',
        'stats %',
      ],
      ...[
        'partition b|%',
        'isolate %',
        'link % b loss=1',
        'link b % loss=1',
        'pause % 7',
        'cancel % 7',
      ],
      ...['leave %', 'remove %', 'replace % g,h', 'weight % 2', 'rack % x', 'assert down %'],
    ]) {
      await rejects(
        line.replace('%', 'a,zone-4'),
        'The cluster has no node or zone "zone-4". Its nodes are a, b, c, d, e, f, and its zones are zone-1, zone-2, zone-3.',
      );
    }
    await rejects('kill a b', /with commas/);
    await rejects('kill a,', /with commas/);
    await rejects('join g,a', /already in use/);
    await rejects('replace zone-1 g', /needs 2 new IDs, but got 1/);
    t.deepEqual(await run('status'), before);
    t.deepEqual(cluster.ring().history, []);
  },
);

test.serial('ring changes accept zones and lists, and `converge` waits for them', async (t) => {
  const { cluster, run } = await openReplCluster(t, ZONED);
  await run('put k v', 'plan', 'join g,h rack=zone-4', 'weight zone-2,g 2', 'replace zone-1 i,j');
  await run('commit', 'converge', 'assert converged', 'leave zone-3', 'converge');
  t.deepEqual(cluster.nodeIds, ['b', 'e', 'g', 'h', 'i', 'j']);
  t.deepEqual(
    cluster
      .ring()
      .members.map(({ id, rack, weight }) => `${id} ${rack} ${weight}`)
      .sort(),
    ['b zone-2 2', 'e zone-2 2', 'g zone-4 2', 'h zone-4 1', 'i zone-1 1', 'j zone-1 1'],
  );
  await run('kill zone-4', 'remove zone-4', 'converge', 'assert value k v');
});

test.serial(
  'a zone-wide `kill` includes a leaving node, but a zone-wide `weight` skips it',
  async (t) => {
    const { cluster, run } = await openReplCluster(t, ZONED);
    await run('kill f', 'leave a', 'weight zone-1 2');
    t.is(cluster.ring().members.find(({ id }) => id === 'a')?.status, 'leaving');
    t.deepEqual(await run('kill zone-1'), ['a, d killed']);
  },
);

test.serial('the REPL resolves a name to a node if a zone has the same name', async (t) => {
  const nodes = ['a', 'zone-1', 'c'].map((id) => ({ id }));
  const { run } = await openReplCluster(t, { nodes, zones: 2 });
  t.deepEqual(await run('kill zone-1'), ['zone-1 killed']);
  await run('assert up a,c');
});

test.serial('Tab completes zones, lists and assertions', async (t) => {
  const { repl } = await openReplCluster(t, ZONED);
  for (const line of [
    'kill z',
    'kill a,z',
    'partition a|z',
    'location z',
    'assert fails link a z',
  ]) {
    t.deepEqual(repl.complete(line), [['zone-1 ', 'zone-2 ', 'zone-3 '], 'z'], line);
  }
  t.deepEqual(repl.complete('location n'), [['none '], 'n']);
  t.deepEqual(repl.complete('assert c'), [['converged '], 'c']);
  t.deepEqual(repl.complete('assert down b'), [['b '], 'b']);
});

test.serial(
  "the REPL's `quorum` command overrides R and W for buckets until it is reset",
  async (t) => {
    const { run, rejects } = await openReplCluster(t, { nodes: 3 });
    t.deepEqual(await run('quorum r=1', 'quorum W=1', 'quorum'), ['n=3 r=1 w=1']);
    await t.throwsAsync(run('quorum r=2 w=4'), { code: 'RINGLET_QUORUM_IMPOSSIBLE' });
    await rejects('quorum x=1', /^Invalid quorum setting "x=1"/);
    await run('use map users');
    await rejects('quorum r=1', /^A map always reads and writes a majority/);
    await run('use bucket carts', 'kill a,b', 'put k v', 'assert value k v');
    t.deepEqual(await run('quorum default'), ['n=3 r=2 w=2']);
    await run('assert fails get k');
  },
);

test.serial(
  'one session writes on both sides of a partition and merges the siblings',
  async (t) => {
    const { repl, run } = await openReplCluster(t, ZONED);
    await run('isolate zone-1', 'location zone-1', 'put k x');
    t.is(repl.prompt, 'bucket entries @zone-1> ');
    await run('location zone-2', 'assert missing k', 'put k y', 'assert value k y');
    // The first location still has its context, so this write replaces x.
    await run('location zone-1', 'put k z', 'assert value k z');
    t.deepEqual((await run('heal', 'converge', 'get k')).sort(), ['y', 'z']);
    t.deepEqual(await run('put k merged', 'location none', 'converge', 'get k'), ['merged']);
    t.is(repl.prompt, 'bucket entries> ');
  },
);

test.serial('`location` overrides the location with which the cluster was opened', async (t) => {
  const options = { ...ZONED, location: 'zone-1' };
  const { repl, run, rejects } = await openReplCluster(t, options, { kind: 'map', name: 'users' });
  await rejects('location zone-4', /zone-1, zone-2, zone-3/);
  t.is(repl.prompt, 'map users @zone-1> ');
  await run('set k v', 'isolate zone-1', 'assert fails get k', 'assert fails jobs');
  for (const location of ['zone-2', 'b', 'none']) {
    t.deepEqual(await run(`location ${location}`, 'assert value k v', 'jobs', 'maps'), ['users']);
  }
});

test.serial('a local quorum defaults to a majority of one zone', async (t) => {
  const { run, rejects } = await openReplCluster(t, ZONED);
  await run('location zone-1', 'kill zone-2,zone-3', 'quorum strict=true', 'assert fails get k');
  t.deepEqual(await run('quorum local=true'), ['n=3 r=1 w=1 strict=true local=true']);
  await rejects('quorum w=2', /zone-1 has 1.*turn `local` off/);
  await run('put k v', 'assert value k v');
  t.deepEqual(await run('quorum w=2 local=false'), ['n=3 r=2 w=2 strict=true']);
});
