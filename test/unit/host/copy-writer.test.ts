/** Tests what an interrupted copy leaves behind, and the progress that a copy reports. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { CopyProgress } from '../../../workers/storage/backup/writer/copy-progress.ts';
import { CopyWriter } from '../../../workers/storage/backup/writer/copy-writer.ts';
import { findCluster, newCluster } from '../../../workers/storage/directory/cluster-file.ts';
import { openDataDirectory } from '../../../workers/storage/directory/data-directory.ts';
import { UNFINISHED_FILE } from '../../../workers/storage/directory/directory-names.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';
import {
  type FolderImage,
  SyncedFiles,
  watchHandles,
  writeImage,
} from '../../helpers/store/synced-files.ts';

const nodes = [{ id: 'a', weight: 1, rack: null }];
const shape = { seed: 1, partitions: 8, nodes, replicationFactor: 1 };
const cluster = newCluster(shape);

test('after a power loss, a copy is either complete or does not open', async (t) => {
  await watchHandles();
  const target = temporaryFolder(t);
  const synced = new SyncedFiles(t, target);
  const writer = new CopyWriter(target, cluster);
  const images: FolderImage[] = [synced.namedImage()];
  t.deepEqual([...images[0]!.keys()], [UNFINISHED_FILE]);
  synced.onSync = () => images.push(synced.namedImage(), synced.image());
  for (const file of Object.values(writer.filesOf('a'))) fs.writeFileSync(file, 'content');
  await writer.publish();

  const after = temporaryFolder(t);
  for (const image of images) {
    writeImage(image, after);
    t.throws(() => openDataDirectory(after, { shape, asked: [] }), { name: 'RingletError' });
  }
  writeImage(synced.namedImage(), after);
  t.is(findCluster(after)?.clusterId, cluster.clusterId);
  t.false(fs.existsSync(path.join(after, UNFINISHED_FILE)));
  for (const name of ['a.db', 'marks/a.mark'])
    t.is(fs.readFileSync(path.join(after, name), 'utf8'), 'content');
});

test('discarding a published copy deletes only its own files', async (t) => {
  const target = temporaryFolder(t);
  const writer = new CopyWriter(target, cluster);
  for (const name of ['a.db', 'other.db']) fs.writeFileSync(path.join(target, name), '');
  await writer.publish();
  writer.discard();
  t.deepEqual(fs.readdirSync(target), ['other.db']);
});

test('progress advances in every phase, also if the stores grow, and is complete only at the end', (t) => {
  const progress = new CopyProgress();
  const steps = [
    () => progress.onCopied({ copiedBytes: 0, totalBytes: 1e6, flushedBytes: 1e5 }),
    () => progress.onCopied({ copiedBytes: 9e5, totalBytes: 1e6, flushedBytes: 1e5 }),
    () => progress.onCopied({ copiedBytes: 1e6, totalBytes: 9e6, flushedBytes: 1e5 }),
    () => progress.onCopied({ copiedBytes: 9e6, totalBytes: 9e6, flushedBytes: 1e5 }),
    () => progress.onVerified(0.5, 8e6),
    () => progress.onVerified(1, 8e6),
    () => progress.finish(),
  ];
  let last = 0;
  for (const [index, step] of steps.entries()) {
    step();
    const fraction = progress.current.copiedBytes / progress.current.totalBytes;
    t.true(fraction > last, `step ${index}`);
    last = fraction;
  }
  t.is(last, 1);
});
