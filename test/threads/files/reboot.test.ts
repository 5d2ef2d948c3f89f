/** A cluster with durability `normal` opens after a power loss, but still rejects other losses. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { inspectNode, surveyDirectory } from '../../../workers/storage/inspect/inspect.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { bytesOf, keyOf, partitionId, storeOptions } from '../../helpers/store/store-fixture.ts';
import { type FolderImage, SyncedFiles, writeImage } from '../../helpers/store/synced-files.ts';

const linuxTest = needing('Linux', process.platform === 'linux', test.serial);
const base = { nodes: 1, threads: 0, durability: 'normal', requestTimeoutMs: 60_000 } as const;

async function openInEarlierBoot(options: ClusterOptions): Promise<Cluster> {
  const { readFileSync } = fs;
  const read = (...given: Parameters<typeof readFileSync>) =>
    given[0] === '/proc/sys/kernel/random/boot_id' ? 'earlier' : readFileSync(...given);
  Object.assign(fs, { readFileSync: read });
  return Cluster.open({ ...base, ...options }).finally(() => Object.assign(fs, { readFileSync }));
}

/** Returns a cluster's files after a write of 1, after a write of 2, and after it has closed. */
async function takeImages(t: ExecutionContext, options: ClusterOptions = {}, kills = false) {
  const dataDir = quickFolder(t);
  const cluster = await openInEarlierBoot({ ...options, dataDir });
  const read = (): FolderImage => {
    const names = fs.globSync(['*.db*', 'marks/*.mark', 'cluster.json'], { cwd: dataDir });
    return new Map(names.map((name) => [name, fs.readFileSync(path.join(dataDir, name))]));
  };
  const first = await cluster.map('teas').set('green', 1).then(read);
  const second = await cluster.map('teas').set('green', 2).then(read);
  if (kills) await cluster.node('a').kill();
  await cluster.close();
  return { dataDir, first, second, closed: read() };
}

/** Replaces the files that match a pattern with those of another image. */
function mix(image: FolderImage, pattern: RegExp, other: FolderImage): FolderImage {
  const kept = [...image].filter(([name]) => !pattern.test(name));
  return new Map([...kept, ...[...other].filter(([name]) => pattern.test(name))]);
}

async function predictStatus(dataDir: string): Promise<string> {
  const survey = surveyDirectory(dataDir)!;
  return (await inspectNode(survey, survey.nodes[0]!, new AbortController().signal)).opening.status;
}

for (const [nodes, n] of [
  [1, 1],
  [1, 3],
  [2, 2],
  [3, 1],
  [3, 3],
] as const) {
  linuxTest(`a cluster of size ${nodes} with N=${n} opens after a power loss`, async (t) => {
    const options = { ...base, nodes, replication: { n } };
    const { dataDir, first, second } = await takeImages(t, options);
    for (const [index, image] of [mix(second, /\.db/, first), second].entries()) {
      writeImage(image, dataDir);
      t.is(await predictStatus(dataDir), 'rolled-back');
      for (const expected of [index + 2, index + 3]) {
        await using cluster = await Cluster.open({ ...options, dataDir });
        t.is(await cluster.map<number>('teas').update('green', (count = 0) => count + 1), expected);
      }
    }
  });
}

linuxTest('a single node that was killed before the close opens after a power loss', async (t) => {
  const { dataDir, first, closed } = await takeImages(t, {}, true);
  writeImage(mix(closed, /-log/, first), dataDir);
  await using cluster = await Cluster.open({ ...base, dataDir });
  t.is(await cluster.map('teas').get('green'), 1);
});

linuxTest('a single node rejects the losses that a power loss cannot cause', async (t) => {
  const { dataDir, first, second, closed } = await takeImages(t);
  const full = await takeImages(t, { durability: 'full' });
  for (const [loss, image] of Object.entries({
    'deleted logs': mix(second, /-log/, new Map()),
    'deleted logs and mark': mix(second, /-log|mark/, new Map()),
    'a deleted store': mix(second, /\.db/, new Map()),
    'a rollback after the close': mix(closed, /\.db/, first),
    'a rollback of fsynced commits': mix(full.second, /\.db/, full.first),
  })) {
    writeImage(image, dataDir);
    t.is(await predictStatus(dataDir), 'refused', loss);
    const opening = Cluster.open({ ...base, dataDir }).then((cluster) => cluster.close());
    await t.throwsAsync(opening, { code: 'RINGLET_STORE_ROLLED_BACK' }, loss);
  }
});

test.serial('a store opens if its first start after a power loss was killed', (t) => {
  const directory = quickFolder(t);
  const change = { durability: 'normal', hasPeers: false, retainsReport: () => true } as const;
  const open = (bootId: string) =>
    openNodeStore(storeOptions(path.join(directory, 'a.db'), { ...change, bootId }));
  const disk = new SyncedFiles(t, directory);
  const store = open('earlier');
  const [first, second] = ['1', '2'].map((value) => {
    store.put(partitionId(0), keyOf('green'), bytesOf(value));
    store.commit();
    return disk.image(() => true);
  });
  store.discard();
  writeImage(mix(second!, /-log/, first!), directory);
  t.throws(() => open('earlier'), { code: 'RINGLET_STORE_ROLLED_BACK' }, 'without a reboot');
  const images: FolderImage[] = [];
  disk.onSync = () => images.push(disk.image(() => true));
  open('later').discard();
  disk.onSync = () => {};
  t.true(images.length > 2);
  for (const image of images) {
    writeImage(image, directory);
    const again = open('later');
    t.is(again.openReport.status, 'rolled-back');
    again.discard();
  }
});
