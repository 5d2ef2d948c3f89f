/** The web UI's event log has each fault exactly once, regardless of its source. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster } from '../../../lib/index.ts';
import type { ActivityEntry } from '../../../lib/local-cluster/web-ui/activity-log.ts';
import { type ClusterPage, openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import type { ClusterView } from '../../../lib/local-cluster/web-ui/view.ts';
import { Seen } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const headers = { 'content-type': 'application/json' };
const shape = { nodes: 6, zones: 3, threads: 1 };

/** Returns the log once it has an entry with the given text. */
async function readLog(page: ClusterPage, last: string): Promise<readonly ActivityEntry[]> {
  const request = get(`${page.url}view`, { agent: false });
  const [input] = (await once(request, 'response')) as [IncomingMessage];
  const logs = new Seen<readonly ActivityEntry[]>();
  const lines = createInterface({ input }).on('error', () => {});
  lines.on('line', (line) => {
    const { journal } = JSON.parse(line.slice('data: '.length) || '{}') as Partial<ClusterView>;
    if (journal) logs.add(journal);
  });
  return logs.next((log) => log.some(({ text }) => text === last)).finally(() => request.destroy());
}

/** Injects each kind of fault and removes it immediately. */
async function injectFaults(cluster: Cluster): Promise<void> {
  const { network } = cluster;
  const node = cluster.node('b');
  await node.pause();
  await node.resume();
  for (const ms of [5, 0]) await node.slowDisk(ms);
  for (const ms of [-300, 0]) await node.skewClock(ms);
  await node.kill();
  await node.wipe();
  for (let round = 0; round < 2; round++) {
    await network.partition([['a', 'd']]);
    await network.heal();
  }
  await network.block(['a', 'd'], ['c']);
  await network.unblock(['a', 'd'], ['c']);
  const link = network.link('a', 'c');
  await link.set({ loss: 0.5 });
  await link.set({ latencyMs: 5 });
  await link.set({ loss: 2 }).catch(() => {});
  await link.reset();
  await link.hold();
  await link.release();
  await network.setDefault({ jitterMs: 1 });
  await network.setDefault(null);
  const remove = await network.rule('r', { kinds: ['ReplicaPut'], to: ['c'] }, { type: 'drop' });
  await remove();
}

const expected = [
  'Node b is paused (frozen)',
  'Node b has resumed',
  'Node b has a slow disk: +5 ms per fsync',
  'Node b no longer has a slow disk',
  'Node b has clock skew: 300 ms behind',
  'Node b no longer has clock skew',
  'Node b is down: killed',
  'Node b was wiped',
  'Network partition: zone-1 | zone-2, zone-3',
  'Network healed',
  'Network partition: zone-1 | zone-2, zone-3',
  'Network healed',
  'Links blocked: zone-1 → c',
  'Links unblocked: zone-1 → c',
  'Links set to loss=0.5: a → c',
  'Links set to latencyMs=5: a → c',
  'Link settings removed: a → c',
  'Messages held: a → c',
  'Messages released: a → c',
  'All links set to jitterMs=1',
  'Default link settings removed',
  'Message rule “r”: drop ReplicaPut messages to c',
  'Message rule “r” removed',
];

const textsOf = (log: readonly ActivityEntry[]) => log.map(({ text }) => text);

test('faults from the API are logged, including those from before the web UI started', async (t) => {
  await using cluster = await Cluster.open(shape);
  await using early = await openPage(cluster);
  await injectFaults(cluster);
  await using late = await openPage(cluster);
  for (const page of [early, late]) {
    const log = await readLog(page, expected.at(-1)!);
    t.deepEqual(textsOf(log), expected);
    t.true(log.every(({ isEarlier }) => isEarlier === (page === late)));
  }
  t.deepEqual([...new Set(cluster.events.recent.map(({ type }) => type))], ['up', 'down']);
});

for (const role of ['host', 'client']) {
  test(`a web UI in a ${role} process logs the faults of another process and of a server`, async (t) => {
    const options = { ...sharedOptions, ...shape, dataDir: temporaryFolder(t) };
    const host = role === 'client' ? await SharedProcess.start(t, options) : null;
    await using cluster = await Cluster.open(options);
    await using page = await openPage(cluster);
    await (host ?? (await SharedProcess.start(t, options))).call(injectFaults);

    await using served = await Cluster.open(options);
    await using server = await serve(served, { port: 0 });
    for (const faults of [{ throttled: 0.5, cutOff: ['c'] }, {}]) {
      const body = JSON.stringify(faults);
      await fetch(new URL('/ringlet/faults', server.url), { method: 'PUT', headers, body });
    }
    t.deepEqual(textsOf(await readLog(page, 'Request faults removed')), [
      ...expected,
      'Network partition: c | zone-1, zone-2, f',
      'Request faults: throttled=0.5',
      'Network healed',
      'Request faults removed',
    ]);

    // An action of the web UI shares one entry with its effects.
    const argument = { type: 'slow', nodes: ['a'], settings: { latencyMs: 5 } };
    const body = JSON.stringify({ argument, code: 'degrade' });
    await fetch(`${page.url}calls/act`, { method: 'POST', headers, body });
    await cluster.node('a').kill();
    t.like((await readLog(page, 'Node a is down: killed')).at(-2), {
      text: 'degrade',
      effects: ['Links set to latencyMs=5: a ↔ zone-2, zone-3, d'],
    });
  });
}
