/** Tests map indexes after a restart, from other threads, and after writes of raw bytes. */
import { structured } from '../../../lib/adapters/structured.ts';
import { bytes, Cluster, type ClusterMap, connect } from '../../../lib/index.ts';
import { mapEntries } from '../../../lib/local-cluster/repl/map-entries.ts';
import test from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

interface Job {
  readonly state: string;
}

async function openOnes(map: ClusterMap<Job>): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of map.keys({ index: 'state', equals: 'open' })) keys.push(String(key));
  return keys;
}

test("a map's indexes persist across restarts, and are maintained by other threads and by imports", async (t) => {
  const options = { dataDir: temporaryFolder(t), nodes: 3 };
  const first = await Cluster.open(options);
  const jobs = first.map<Job>('jobs', { indexes: { state: 'state' } });
  await jobs.setMany([
    ['a', { state: 'open' }],
    ['b', { state: 'done' }],
  ]);
  t.deepEqual(await openOnes(jobs), ['a']);
  await first.close();

  await using cluster = await Cluster.open(options);
  const again = cluster.map<Job>('jobs');
  await again.set('c', { state: 'open' });
  t.deepEqual(await openOnes(again), ['a', 'c']);

  const client = await connect(await cluster.client());
  const remote = client.map<Job>('jobs');
  await remote.set('d', { state: 'open' });
  await remote.setMany([
    ['e', { state: 'open' }],
    ['a', { state: 'done' }],
  ]);
  await remote.update('c', () => ({ state: 'done' }));
  await client.transaction(
    [
      [remote, 'f'],
      [remote, 'e'],
    ],
    () => [{ state: 'open' }, undefined],
  );
  t.deepEqual(await openOnes(again), ['d', 'f']);
  t.deepEqual(await openOnes(remote), ['d', 'f']);
  await t.throwsAsync(remote.set('g', { state: {} as string }), { code: 'RINGLET_VALUE_TYPE' });
  const own = client.map<Job>('own', { indexes: { state: 'state' } });
  await own.set('x', { state: 'open' });
  t.deepEqual(await openOnes(own), ['x']);
  t.true(await own.removeIndex('state'));
  client.close();

  // An import writes bytes, whatever their codec.
  const lines: string[] = [];
  for await (const line of cluster.export()) lines.push(line);
  t.is(lines.filter((line) => line.includes('jobs')).length, 5);
  await again.clear();
  t.deepEqual(await openOnes(again), []);
  await cluster.import(lines);
  t.deepEqual(await openOnes(again), ['d', 'f']);
  t.deepEqual((await cluster.maps()).sort(), ['jobs', 'own']);

  // The REPL also writes raw bytes.
  const prompt = mapEntries(cluster.map('jobs', { codec: bytes }));
  await prompt.set('p', '{"state":"open"}');
  t.deepEqual(await openOnes(again), ['d', 'f', 'p']);
  const found: unknown[] = [];
  for await (const key of prompt.find!('state', 'open', 2)) found.push(key);
  t.deepEqual(found, ['d', 'f']);

  // A raw write to a map with another codec cannot be indexed, so the application rebuilds the index.
  const codec = structured<Job>();
  const dates = cluster.map('dates', { codec, indexes: { state: 'state' } });
  await dates.set('a', { state: 'open' });
  t.deepEqual(await openOnes(dates), ['a']);
  const raw = cluster.map('dates', { codec: bytes });
  await raw.set('b', codec.encode({ state: 'open' }));
  await t.throwsAsync(openOnes(raw as never), { code: 'RINGLET_VALUE_UNREADABLE' });
  t.deepEqual(await openOnes(dates), ['a', 'b']);
});
