/** A restore point is saved only if the interval has passed and something has changed. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { RestorePoints } from '../../../lib/cli/continuous-backup/restore-points.ts';
import type { Follower } from '../../../workers/internal.ts';
import { timedName } from '../../../workers/storage/backup/writer/backup-retention.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

test('a restore point is due after the interval, unless the last one has the same content', async (t) => {
  const isDue = async (ageMs: number, content: string, isReadable = true) => {
    const folder = quickFolder(t);
    const last = timedName(Date.now() - ageMs);
    fs.mkdirSync(path.join(folder, last));
    const lastFile = path.join(folder, 'last-state');
    if (isReadable) fs.writeFileSync(lastFile, `${last} saved`);
    else fs.mkdirSync(lastFile);
    let wasAsked = false;
    const saveSnapshot = async () => {
      wasAsked = true;
      return false;
    };
    const follower = { content, paths: { path: folder, copiesPath: folder }, saveSnapshot };
    const options = { keep: 2, everyMs: 3_600_000 };
    const restorePoints = new RestorePoints(follower as unknown as Follower, options, () => {});
    restorePoints.saveIfDue();
    await restorePoints.close();
    return wasAsked;
  };
  t.true(await isDue(4_000_000, 'changed'));
  t.false(await isDue(4_000_000, 'saved'));
  t.true(await isDue(4_000_000, 'changed', false));
  t.false(await isDue(3_000_000, 'changed'));
});
