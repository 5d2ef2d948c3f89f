/** Every format of the manifests of backups can be read. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import {
  readManifest,
  writeManifest,
} from '../../../workers/storage/backup/follow/copy-manifest.ts';
import {
  BACKUP_MANIFEST,
  readBackupManifest,
} from '../../../workers/storage/directory/manifest/backup-manifest.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

for (const format of [1, 2, 3, 4]) {
  test(`follow.json of format ${format} is read, and rewritten in the current format`, (t) => {
    const folder = temporaryFolder(t);
    const file = path.join(folder, 'follow.json');
    const content = () => JSON.parse(fs.readFileSync(file, 'utf8'));
    fs.copyFileSync(
      path.join(import.meta.dirname, `../../data/follow-format-${format}.json`),
      file,
    );
    const archived = content();
    writeManifest(folder, readManifest(folder)!);
    t.deepEqual(content(), { ...archived, format: 4 });
  });
}

test('backup.json of each format is read, and a newer format is rejected', (t) => {
  const folder = temporaryFolder(t);
  const file = path.join(folder, BACKUP_MANIFEST);
  for (const format of [1, 2]) {
    fs.cpSync(path.join(import.meta.dirname, `../../data/backup-format-${format}.json`), file);
    t.like(readBackupManifest(folder), { stores: [{ id: 'a' }, { id: 'b' }, { id: 'c' }] });
  }
  fs.writeFileSync(file, '{"format":3}');
  t.throws(() => readBackupManifest(folder), { code: 'RINGLET_FORMAT_NEWER' });
});
