/**
 * Tests killed processes, deleted logs, deleted stores and full disks. No acknowledged write may be lost, and
 * all replicas must converge.
 */
import fs from 'node:fs';
import test from 'ava';
import { spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import { string } from '../../../lib/index.ts';
import { markPathIn, storePathIn } from '../../../workers/storage/directory/directory-names.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import {
  addressOf,
  eagerOptions,
  openThreads,
  type ThreadCluster,
} from '../../helpers/cluster/cluster-threads.ts';
import { faultyThreads, limitDisk } from '../../helpers/cluster/thread-faults.ts';
import {
  CrashedCluster,
  isConverged,
  problemsWith,
  untilConverged,
} from '../../helpers/crash/crashed-cluster.ts';
import { loggedWrite } from '../../helpers/crash/logged-write.ts';
import { WriteLog } from '../../helpers/crash/write-log.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { neverIdle } from '../../helpers/store/never-idle.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import {
  bytesOf,
  keyOf,
  partitionId,
  spaceOf,
  storeOptions,
  textOf,
} from '../../helpers/store/store-fixture.ts';

async function hintCountOf({ cluster }: ThreadCluster): Promise<number> {
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  return nodes.reduce((sum, { counters }) => sum + counters.hintCount, 0);
}

test.serial(
  'killing the process under load loses no acknowledged write, and hinted handoff resumes after the restart',
  async (t) => {
    t.timeout(120_000);
    const settings = { ...eagerOptions, dataDir: quickFolder(t) };
    const processes = new CrashedCluster(settings, 60);
    let hintCount = 0;
    for (const tasks of [['b'], ['on', 'd'], ['a', 'c']]) {
      for (const task of tasks) await processes.run(task, 100);
      const threads = await openThreads(t, settings);
      // Handoff starts immediately, so some hints may already have been delivered.
      for (const { counters } of (await threads.cluster.stats()).flatMap(({ nodes }) => nodes)) {
        hintCount += counters.hintCount + counters.handoffDeliveredCount;
      }
      const report = await untilConverged(threads.cluster);
      t.true(isConverged(report), JSON.stringify(report));
      const bucket = threads.cluster.bucket('b', { codec: string });
      t.deepEqual(await processes.problemsOf(bucket, { r: 3 }), []);
      t.is(await hintCountOf(threads), 0);
      await threads.cluster.close();
    }
    const { storedCount } = processes.log;
    t.log(
      `${storedCount} acknowledged writes survived 5 kills, ${hintCount} hints were delivered after them`,
    );
    t.true(storedCount >= 500);
    t.true(hintCount > 0, 'hints were outstanding');
  },
);

test.serial(
  'a killed node detects that its write-ahead log was deleted, and recovers its records from the other replicas',
  async (t) => {
    const dataDir = quickFolder(t);
    // With the default limits the log has everything until the store is closed.
    const background = { ...eagerOptions.background, ...neverIdle.background };
    const settings = { ...eagerOptions, dataDir, background, limits: {} };
    const processes = new CrashedCluster(settings, 60);
    await processes.run('once');
    fs.rmSync(`${storePathIn(dataDir, 'c')}-log0`);
    const threads = await openThreads(t, settings);
    const [loss] = threads.cluster.events.recent.filter(
      (event) => event.type === 'store' && event.status !== 'recovered',
    );
    t.like(loss, { type: 'store', node: 'c', status: 'rolled-back' });
    const report = await untilConverged(threads.cluster);
    t.true(isConverged(report), JSON.stringify(report));
    const bucket = await threads.bucketAt('c', 'b');
    t.deepEqual(await processes.problemsOf(bucket), []);
  },
);

test.serial(
  'a node whose files were deleted recovers all its records while the cluster keeps accepting writes',
  async (t) => {
    const dataDir = quickFolder(t);
    const threads = await openThreads(t, { ...eagerOptions, dataDir });
    const { cluster, replicasOf } = threads;
    const bucket = cluster.bucket('b', { codec: string });
    const log = new WriteLog();
    const keys = Array.from({ length: 200 }, (_, index) => `key${index}`);
    let round = 0;
    const writeAll = () => {
      round++;
      return Promise.all(keys.map((key) => loggedWrite(bucket, log, key, `${round}.${key}`)));
    };
    await writeAll();
    await cluster.node('d').kill();
    await writeAll();
    const file = storePathIn(dataDir, 'd');
    const stores = ['', '-wal', ...logSuffixes].map((suffix) => file + suffix);
    for (const name of [...stores, markPathIn(dataDir, 'd')]) fs.rmSync(name, { force: true });
    await Promise.all([cluster.node('d').restart(), writeAll()]);
    await writeAll();
    const report = await untilConverged(cluster);
    t.true(isConverged(report), JSON.stringify(report));
    const own = await threads.bucketAt('d', 'b');
    for (const key of keys) {
      const isOwned = replicasOf('b', key).includes('d');
      const { siblings } = await (isOwned ? own.get(key, { r: 1, strict: true }) : bucket.get(key));
      t.deepEqual(problemsWith(log, key, siblings), []);
    }
  },
);

test.serial(
  'a node with a full disk becomes read-only, and catches up once space is available',
  async (t) => {
    const dataDir = quickFolder(t);
    const threads = await openThreads(t, { ...eagerOptions, dataDir }, faultyThreads);
    const { cluster, host, replicasOf } = threads;
    const bucket = cluster.bucket('b', { codec: string });
    const log = new WriteLog();
    const keys = Array.from({ length: 60 }, (_, index) => `key${index}`);
    const outcomes = new Set<string>();
    let round = 0;
    const writeAll = async () => {
      round++;
      const writes = keys.map((key) =>
        loggedWrite(bucket, log, key, `${round}.${key}`, { size: 1000 }),
      );
      for (const outcome of await Promise.all(writes)) outcomes.add(outcome);
    };
    await writeAll();
    await limitDisk(host, 0, addressOf(cluster, 'a'), 10);
    await cluster.node('a').restart();
    await askUntil(async () => {
      const isFull = (await cluster.node('a').stats())?.store.isReadOnly;
      if (isFull !== true) await writeAll();
      return isFull;
    });
    outcomes.clear();
    for (let more = 0; more < 3; more++) await writeAll();
    t.deepEqual([...outcomes], ['stored'], 'other nodes accept the writes');

    const own = await threads.bucketAt('a', 'b');
    const owned = keys.filter((key) => replicasOf('b', key).includes('a'));
    for (const key of owned) {
      t.is(
        (await own.get(key, { r: 1, strict: true })).siblings.length,
        1,
        'existing replicas are still readable',
      );
    }
    for (const key of keys)
      t.deepEqual(problemsWith(log, key, (await bucket.get(key)).siblings), []);

    await limitDisk(host, 0, addressOf(cluster, 'a'), null);
    const report = await untilConverged(cluster);
    t.true(isConverged(report), JSON.stringify(report));
    t.false((await cluster.node('a').stats())!.store.isReadOnly);
    for (const key of owned) {
      const { siblings } = await own.get(key, { r: 1, strict: true });
      t.deepEqual(problemsWith(log, key, siblings), []);
    }
  },
);

for (const durability of ['full', 'normal'] as const) {
  test.serial(
    `a store on a full disk rejects writes and keeps its records, hints and metadata (durability: ${durability})`,
    (t) => {
      let pageCountMax = 40;
      const file = `${quickFolder(t)}/a.db`;
      const open = () =>
        openNodeStore(storeOptions(file, { durability, diskPagesMax: () => pageCountMax }));
      const expected = new Map<string, string>();
      let store = open();
      const check = () => {
        for (const [name, text] of expected) {
          const [space, key] = name.split(' ') as [(typeof spaceNames)[number], string];
          t.is(textOf(spaceOf(store, space).get(partitionId(1), keyOf(key))), text);
        }
      };
      for (let turn = 0; !store.stats().isReadOnly; turn++) {
        t.true(turn < 5000, 'the disk never fills');
        const texts = spaceNames.map((space) => [space, `${space} of ${turn}`.repeat(40)] as const);
        const key = `key${turn}`;
        try {
          for (const [space, text] of texts) {
            t.true(spaceOf(store, space).put(partitionId(1), keyOf(key), bytesOf(text)));
          }
          store.commit();
          for (const [space, text] of texts) expected.set(`${space} ${key}`, text);
          store.maintain(2);
        } catch {
          // The turn is one atomic commit, so either all three records exist or none does.
          store.discard();
          store = open();
        }
      }
      check();
      for (const space of spaceNames) {
        t.false(spaceOf(store, space).put(partitionId(2), keyOf('late'), bytesOf('late')));
        t.false(spaceOf(store, space).remove(partitionId(1), keyOf('key1')));
      }
      store.commit();
      check();
      pageCountMax = 4000;
      while (store.stats().isReadOnly) store.maintain(50);
      while (store.maintain(50));
      t.false(store.stats().isReadOnly);
      for (const space of spaceNames) {
        t.true(spaceOf(store, space).put(partitionId(2), keyOf('late'), bytesOf('late')));
      }
      store.close();
      store = open();
      t.is(store.openReport.status, 'opened');
      check();
      store.close();
    },
  );
}
