/** A get that loads its group keeps the timeout, the errors and the statistics of an ordinary get. */
import test from 'ava';
import type { RequestSettings } from '../../../lib/client/client.ts';
import { mapPrefix, type PartitionId, recordKey } from '../../../lib/core/base/address.ts';
import { GROUP_SEPARATOR } from '../../../lib/core/base/key.ts';
import type { DirectPage, FoundRecord } from '../../../lib/core/scan/compare-rows.ts';
import { Cluster } from '../../../lib/index.ts';
import { GroupLoader } from '../../../lib/maps/sequencer/cache/group-loader.ts';
import { RowCache } from '../../../lib/maps/sequencer/cache/row-cache.ts';
import { WriteHistory } from '../../../lib/maps/sequencer/tracking/write-history.ts';
import { WriteTracker } from '../../../lib/maps/sequencer/tracking/write-tracker.ts';

const partition = 0 as PartitionId;
const keyOf = (key: string) => recordKey(mapPrefix('m'), `group${GROUP_SEPARATOR}${key}`);

/** Creates a loader whose page arrives when the test calls `reply`. */
function open() {
  const tracker = new WriteTracker({
    client: { ring: { epoch: 1 } as never },
    outages: { takePartitionsAtRisk: () => null },
  });
  const options = { bytesMax: 2 ** 20, tracker, client: {}, isSettled: () => true };
  const rows = new RowCache({
    ...options,
    history: new WriteHistory(tracker, 2 ** 20),
    time: {} as never,
  });
  let onPage!: (page: DirectPage) => void;
  const loader = new GroupLoader(rows, {
    startRange: (_request, _settings, onDone) => {
      onPage = onDone;
    },
  });
  const resumed: string[] = [];
  const load = (key: string, timeoutMs = 1000, signal: AbortSignal | null = null) =>
    loader.load(
      { partition, recordKey: keyOf(key) },
      { timeoutMs, signal } as RequestSettings,
      () => resumed.push(key),
    );
  const reply = (found: FoundRecord[]) =>
    onPage({ found, through: null, declined: new Set(), differing: new Map() } as never);
  return { rows, resumed, load, reply };
}

test('a get does not wait for a group load that could outlast its timeout or its signal', (t) => {
  const { resumed, load, reply } = open();
  t.true(load('first'));
  t.true(load('same'));
  t.false(load('hurried', 200));
  t.false(load('abortable', 1000, new AbortController().signal));
  reply([]);
  t.deepEqual(resumed, ['first', 'same']);
});

test('a malformed record leaves its group uncached instead of throwing in the client', (t) => {
  const { rows, resumed, load, reply } = open();
  load('a');
  reply([{ key: keyOf('b'), partition, record: Uint8Array.of(0x10, 3, 1) } as FoundRecord]);
  t.deepEqual(resumed, ['a']);
  t.is(rows.get(keyOf('b'), 'read'), null);
});

test('the latency statistics include a get that loads its group', async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
  const map = cluster.map<number>('m');
  await map.set('first', 1);
  const { count } = cluster.latencies().get;
  for (const group of ['a', 'b', 'c']) await map.get([group, 'key']);
  t.is(cluster.latencies().get.count, count + 3);
});
