/** Every format of a continuous backup's manifest can be read. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { readManifest, writeManifest } from '../../../workers/backup/follow/copy-manifest.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

for (const format of [1, 2]) {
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
    t.deepEqual(content(), { ...archived, format: 2 });
  });
}
