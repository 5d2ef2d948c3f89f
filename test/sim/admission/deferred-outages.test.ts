/** Tests that intents and deferred writes confine an outage to the keys that it affects, in virtual time. */
import test from 'ava';
import {
  INTENT_PREFIX,
  indexPrefix,
  mapPrefix,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { encodedStart } from '../../../lib/maps/contract/format/entry-keys.ts';
import { SimulatedCluster } from '../../../lib/simulator.ts';
import { replaceSequencer } from '../../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

type Row = { readonly rank?: number; readonly text?: string };

const TIMEOUT_MS = 1_000;
/** No request outlasts a stalled fsync. */
const STALL_MS = 3_600_000;
/** The time in which background work completes after an outage. */
const REPAIR_MS = 8_000;
/** The durations of fsyncs are random. */
const SLACK_MS = 25;

async function open(hitsIntents: boolean) {
  const cluster = SimulatedCluster.open({
    ...{ seed: 1, nodes: 8, partitions: 16, syncMs: 1, readsDirectly: true },
    requestTimeoutMs: TIMEOUT_MS,
  });
  const { world } = cluster;
  const { items } = replaceSequencer(cluster);
  const map = cluster.map<Row>('m', { indexes: { byRank: 'rank' } });
  await cluster.settle(map.count({ index: 'byRank' }));
  const index = items.knownIndexes!(`${mapPrefix('m')}a` as RecordKey)![0]!;

  const replicasOf = (key: string) => world.preferenceLists.of(partitionOf(world.ring, key), 3);
  const holders = replicasOf(INTENT_PREFIX);
  const othersOf = (key: string) => replicasOf(key).filter((node) => !holders.includes(node));
  let count = 0;
  const find = (accepts: (number: number) => boolean): number => {
    while (!accepts(++count));
    return count;
  };
  const newKey = (accepts: (recordKey: string) => boolean) =>
    String(find((number) => accepts(mapPrefix('m') + number)));
  const victim = mapPrefix('m') + newKey((key) => othersOf(key).length >= 2);
  const affected = (hitsIntents ? holders : othersOf(victim)).slice(0, 2);
  const isHealthy = (key: string) => !replicasOf(key).some((node) => affected.includes(node));
  const entryOf = (rank: number) => indexPrefix('m', index.id) + encodedStart(rank, String, 100);
  const nodes = affected.map((node) => cluster.node(world.nameOf(node)));

  return {
    cluster,
    map,
    nodes,
    /** A restart also ends a stalled fsync. */
    async endOutage(): Promise<void> {
      for (const node of nodes) node.crash();
      cluster.heal();
      await cluster.run(REPAIR_MS);
    },
    healthyKey: () => newKey(isHealthy),
    healthyRank: () => find((rank) => isHealthy(entryOf(rank))),
    /** Returns a key of one partition that has its majority on the affected nodes. */
    victimKey: () =>
      newKey((key) => partitionOf(world.ring, key) === partitionOf(world.ring, victim)),
    write: (keys: readonly string[], row: Row) =>
      cluster.transaction(
        keys.map((key) => [map, key] as const),
        (rows) => rows.map(() => row),
      ),
    async latencyOf(start: () => Promise<unknown>): Promise<number> {
      const startMs = cluster.nowMs;
      return await cluster.settle(start().then(() => cluster.nowMs - startMs));
    },
  };
}

/** The room for deferred writes is 8 MiB, and each of these floods has 12 MiB. */
const floods = {
  'large values': { callCount: 96, keyCount: 2, text: '.'.repeat(64 * 1024) },
  'small values': { callCount: 96, keyCount: 64, text: '' },
};

for (const outage of ['stalled disks', 'frozen nodes']) {
  for (const [name, { callCount, keyCount, text }] of Object.entries(floods)) {
    test(`${name} for a partition with ${outage} leave room for the deferred writes of the others`, async (t) => {
      const { cluster, nodes, endOutage, healthyKey, victimKey, write, latencyOf } =
        await open(false);
      const bystander = () => write([healthyKey(), healthyKey()], { text });
      const usualMs = await latencyOf(bystander);
      if (outage === 'stalled disks') for (const node of nodes) node.slowDisk(STALL_MS);

      const committed: string[] = [];
      const calls: Promise<unknown>[] = [];
      for (let call = 0; call < callCount; call++) {
        const keys = Array.from({ length: keyCount }, victimKey);
        const onFailed = (error: unknown) =>
          t.true(isRingletError(error) && error.definite, String(error));
        calls.push(write(keys, { text }).then(() => committed.push(...keys), onFailed));
        await cluster.run(5);
        // The nodes freeze while the first commits are still deferred.
        if (outage === 'frozen nodes' && call === 3) for (const node of nodes) node.pause();
      }
      t.true(
        committed.length > 0 && committed.length < callCount * keyCount,
        `${committed.length} items`,
      );
      // With large values, these transactions need more than the remaining room, so they must reuse it.
      for (let call = 0; call < callCount / 2; call++) {
        const latencyMs = await latencyOf(bystander);
        t.true(
          latencyMs <= usualMs + SLACK_MS,
          `call ${call} took ${latencyMs} ms instead of ${usualMs} ms`,
        );
      }

      await cluster.settle(Promise.all(calls));
      await endOutage();
      replaceSequencer(cluster);
      const stored = new Set(await cluster.settle(listOf(cluster.map('m').keys())));
      t.is(stored.size, committed.length + callCount + 2);
      t.true(committed.every((key) => stored.has(key)));
    });
  }
}

test("an unnoticed failure of the intents' partition leaves an indexed write in doubt only for its own key", async (t) => {
  const { cluster, map, nodes, endOutage, healthyKey, healthyRank, latencyOf } = await open(true);
  const [key, rank] = [healthyKey(), healthyRank()];
  const [updated, deleted] = [healthyKey(), healthyKey()];
  await cluster.settle(Promise.all([map.set(updated, { rank }), map.set(deleted, { rank })]));
  const usualMs = await latencyOf(() => map.set(healthyKey(), {}));
  for (const node of nodes) node.slowDisk(STALL_MS);

  const inDoubt = map.set(key, { rank }).catch((error: unknown) => error);
  const others = {
    'a set': () => map.set(healthyKey(), {}),
    'a get': () => map.get(updated),
    'an update that keeps its entry': () => map.update(updated, (row) => ({ ...row, text: 'new' })),
    'a delete': () => map.delete(deleted),
  };
  const checkOthers = async (): Promise<void> => {
    for (const [name, call] of Object.entries(others)) {
      const latencyMs = await latencyOf(call);
      t.true(latencyMs <= 2 * usualMs + SLACK_MS, `${name} took ${latencyMs} ms`);
    }
  };
  await checkOthers();
  t.like(await cluster.settle(inDoubt), { code: 'RINGLET_TIMEOUT', definite: false });
  await checkOthers();

  await endOutage();
  // No call has accessed the item, so the sequencer has completed the write by itself.
  const recordKey = (mapPrefix('m') + key) as RecordKey;
  const partition = partitionOf(cluster.world.ring, recordKey);
  t.true(
    cluster.world.recordsOf(partition, recordKey).filter(({ record }) => record !== null).length >=
      2,
  );
  t.deepEqual(await cluster.settle(map.get(key)), { rank });
  const indexed = await cluster.settle(listOf(map.keys({ index: 'byRank', equals: rank })));
  t.deepEqual(indexed.sort(), [key, updated].sort());
});
