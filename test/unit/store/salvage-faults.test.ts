/** Tests that salvage survives a kill, a power loss, a full disk or an I/O error at any step. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { openStoreSteps } from '../../../workers/storage/store/open-store.ts';
import { salvageStore } from '../../../workers/storage/store/salvage/salvage-store.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { syncDirectory, syncFile } from '../../../workers/system/sync-files.ts';
import {
  canInjectIoFaults,
  IO_FAULTS_PREREQUISITE,
  IoFaults,
} from '../../helpers/disks/io-faults.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { openFilesIn } from '../../helpers/store/open-files.ts';
import { SalvageFixture } from '../../helpers/store/salvage-fixture.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';
import { type FolderImage, SyncedFiles } from '../../helpers/store/synced-files.ts';

const faultTest = needing(IO_FAULTS_PREREQUISITE, canInjectIoFaults(), test);
const CHILD = path.join(import.meta.dirname, '../../helpers/store/salvage-faults-child.ts');

function isSameImage(one: FolderImage, other: FolderImage): boolean {
  return (
    one.size === other.size && [...one].every(([name, bytes]) => other.get(name)?.equals(bytes))
  );
}

test('salvage survives a kill or a power loss at any step [slow]', (t) => {
  const fixture = new SalvageFixture(t, 40);
  fixture.crashAfterWrites();
  // The files of an open store include SQLite's WAL.
  const store = fixture.open();
  const live = fixture.files();
  store.discard();
  fixture.restore(live);
  fixture.damage(1);
  const corrupt = fixture.files();

  const stops: (() => void)[] = [];
  const disk = new SyncedFiles({ teardown: (stop) => stops.push(stop) }, fixture.folder);
  for (const name of corrupt.keys()) syncFile(path.join(fixture.folder, name));
  syncDirectory(fixture.folder);
  const images: FolderImage[] = [];
  disk.onBegin = () => {
    for (const image of [disk.image(() => true), disk.image(), disk.namedImage()]) {
      if (!images.some((other) => isSameImage(image, other))) images.push(image);
    }
  };
  const salvaged = runBlocking(openStoreSteps(fixture.options()), disk.onBegin);
  for (const stop of stops) stop();
  salvaged.discard();

  t.true(images.some((image) => !image.has('a.db')));
  for (const [index, image] of images.entries()) {
    fixture.restore(image);
    t.is(fixture.countLost(`image ${index}`, { bootId: 'boot-2' }), 0);
    const files = fixture.files();
    for (const suffix of ['', '-wal', '-log0']) {
      t.true(
        files.get(`a.db.corrupt-1${suffix}`)?.equals(corrupt.get(`a.db${suffix}`)!),
        `image ${index}`,
      );
    }
    t.notRegex([...files.keys()].join(), /new|salvaged|corrupt-2/);
  }
});

test('a salvage that is canceled or runs out of space leaves the files unchanged', (t) => {
  const fixture = new SalvageFixture(t, 40);
  fixture.damage(1);
  const files = fixture.files();
  for (const _ of salvageStore(fixture.options(), 'a test'))
    if (fs.existsSync(`${fixture.file}.new`)) break;
  t.true(isSameImage(fixture.files(), files));
  t.throws(() => fixture.open({ diskPagesMax: () => 10 }), {
    code: 'RINGLET_DISK_FULL',
    message: /needs about 1 MiB/,
  });
  t.true(isSameImage(fixture.files(), files));
  t.deepEqual(openFilesIn(fixture.folder), []);
});

for (const [fault, title] of Object.entries({
  grow: 'a disk that fills up at any write',
  write: 'the failure of any write',
  fsync: 'the failure of any fsync',
  read: 'a transient failure of any read',
  block: 'permanently unreadable blocks',
})) {
  faultTest(`salvage survives ${title} [slow]`, async (t) => {
    const env = { ...process.env, ...IoFaults.create(temporaryFolder(t)).env };
    await t.notThrowsAsync(promisify(execFile)(process.execPath, [CHILD, fault], { env }));
  });
}
