/** The REPL's `status`, `replicas` and `use` commands, on a real cluster with faults. */
import test from 'ava';
import { string } from '../../lib/index.ts';
import { openReplCluster } from '../helpers/command/repl-cluster.ts';
import { askUntil } from '../helpers/runner/ask-until.ts';

const HEALTHY = 'No network faults, pending hints or ring changes.';

test.serial('`status` shows faults that the REPL did not inject, until `heal`', async (t) => {
  const { cluster, repl, run } = await openReplCluster(
    t,
    { nodes: 3 },
    { kind: 'map', name: 'users' },
  );
  const { network } = cluster;
  await network.partition([['a']]);
  await network.setDefault({ latencyMs: 5 });
  await network.rule('lag', { kinds: ['ReplicaPut'] }, { type: 'delay', delayMs: 20 });
  await network.link('a', 'b').set({ loss: 0.5 });
  await network.link('b', 'a').set({ loss: 0.5 });
  await network.block(['b', 'c'], ['c']);
  await cluster.node('c').pause();
  t.deepEqual((await run('status')).slice(0, 8), [
    'a running',
    'b running',
    'c frozen',
    'All links: latencyMs=5',
    'Network partition: a|b,c',
    'Message rule "lag": delay (20 ms)',
    'Links a>b, b>a: loss=0.5',
    'Link b>c: blocked',
  ]);
  t.like((await repl.execute('status')).result, {
    nodes: [{ state: 'running' }, { state: 'running' }, { id: 'c', state: 'paused' }],
    faults: [{ type: 'default', settings: { latencyMs: 5 } }],
    ringChange: null,
  });
  await run('thaw c');
  await run('heal');
  t.is((await run('status'))[3], HEALTHY);
});

test.serial('`status` shows a ring change and the node that it waits for', async (t) => {
  const { run } = await openReplCluster(t, { nodes: 3 }, { kind: 'map', name: 'users' });
  await run('kill b');
  await run('join d');
  t.regex((await run('status')).join('\n'), /^Ring change: join d \(agreeing; waiting for .*b/m);
});

test.serial(
  "the REPL's `replicas` and `status` show writes that are waiting for hinted handoff",
  async (t) => {
    const { cluster, run } = await openReplCluster(
      t,
      { nodes: 4 },
      { kind: 'bucket', name: 'carts' },
    );
    const carts = cluster.bucket('carts', { codec: string });
    const [down, first, second, fallback] = cluster.preferenceList(carts, 'cart', 4);
    t.is((await run('replicas cart')).at(-1), 'No running node has this key.');
    await run(`kill ${down}`);
    await carts.put('cart', 'book', { coordinator: first, w: 3 });
    t.deepEqual((await run('replicas cart')).slice(2), [
      `${down} down replica unknown - -`,
      `${first} running replica current ${first}:1 book`,
      `${second} running replica current ${first}:1 book`,
      `${fallback} running hint for ${down} current ${first}:1 book`,
      `Replicas on nodes that are down cannot be read: ${down}.`,
    ]);
    t.true((await run('status')).includes(`Pending hints for ${down}: 1 on ${fallback}`));
  },
);

for (const kind of ['map', 'bucket'] as const) {
  test.serial(`\`replicas\` finds the stale replica of a key in a ${kind}`, async (t) => {
    const { run } = await openReplCluster(t, { nodes: 3 }, { kind, name: 'teas' });
    await run('set tea green');
    await askUntil(async () => (await run('replicas tea')).at(-1) === 'All replicas are current.');
    await run('kill a');
    await run('set tea black');
    // The partition keeps node a from catching up after its restart.
    await run('partition a');
    await run('restart a');
    await run('freeze a');
    const lines = await run('replicas tea');
    t.regex(lines.join('\n'), /^a frozen replica stale \S+ green$/m);
    t.regex(lines.join('\n'), /^b running replica current \S+ black$/m);
    t.is(lines.at(-1), 'Stale replicas: a.');
    await run('thaw a');
  });
}

test.serial('`replicas` uses the replication factor of the record', async (t) => {
  const { cluster, repl } = await openReplCluster(
    t,
    { nodes: 3 },
    { kind: 'bucket', name: 'logs' },
  );
  const logs = cluster.bucket('logs', { codec: string, replication: { n: 1, r: 1, w: 1 } });
  await logs.put('line', 'text');
  t.like((await repl.execute('replicas line')).result, {
    preferenceList: cluster.preferenceList(logs, 'line', 1),
    holders: { length: 1 },
  });
});

test.serial('`use` changes the prompt, even while nodes are down', async (t) => {
  const { cluster, repl, run } = await openReplCluster(
    t,
    { nodes: 3 },
    { kind: 'map', name: 'users' },
  );
  t.is(repl.prompt, 'map users> ');
  await cluster.bucket('carts', { codec: string }).put('cart', 'book', { w: 3 });
  await run('kill a');
  await run('kill b');
  t.deepEqual(await run('use carts'), ['bucket carts']);
  t.is(repl.prompt, 'bucket carts> ');
  await run('kill c');
  t.deepEqual(await run('use map users'), ['map users']);
  t.deepEqual(await run('use carts'), ['bucket carts']);
  t.regex((await run('use teas'))[0]!, /^map teas \(assumed to be a map.*`use bucket teas`/);
});

test.serial('`status` shows a slow disk until it is reset, even if its node is down', async (t) => {
  const { repl, run } = await openReplCluster(t, { nodes: 3 }, { kind: 'map', name: 'users' });
  t.deepEqual(repl.complete('slow-disk ')[0], ['a ', 'b ', 'c ']);
  await run('slow-disk b 0.2s');
  await run('kill b');
  for (const delay of ['-1', 'soon', '11s', 'Infinity']) {
    await t.throwsAsync(run(`slow-disk b ${delay}`), { message: /^Invalid delay/ });
  }
  t.is((await run('status'))[3], 'Slow disk on b: +200 ms per fsync');
  await run('slow-disk b 0');
  t.is((await run('status'))[3], HEALTHY);
});
