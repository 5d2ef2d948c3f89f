/** A continuous backup of a cluster that has truncated its logs while it was idle. */
import fs from 'node:fs';
import { CopiedStore } from '../../../workers/storage/backup/follow/copied-store.ts';
import { storeFilesIn } from '../../../workers/storage/directory/directory-names.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { finalizeCopy } from '../../../workers/storage/store/store-backup.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';

for (const isInterrupted of [false, true]) {
  test(`a backup continues after its idle source lost power${isInterrupted ? ', despite an interrupted copy' : ''}`, async (t) => {
    const options = { nodes: 1, requestTimeoutMs: 60_000, background: { idleMs: 20 } };
    const followed = new FollowedCluster(t, options);
    const files = storeFilesIn(followed.dataDir, 'a');
    await using cluster = await followed.open();
    const follower = await followed.follow();
    await cluster.map('teas').set('sencha', 1);
    await askUntil(async () => {
      await follower.pass();
      return logSuffixes.every((end) => !fs.readFileSync(files.storePath + end).includes('sencha'));
    });
    follower.close();
    await cluster.node('a').kill();
    await cluster.close();
    // This changes the store's boot ID, so it opens with a new incarnation, as after a power loss.
    await finalizeCopy(files, HighWaterMarkFile.peek(files.markPath)!.commitNumber);
    await followed.write({ assam: 2 });

    if (isInterrupted) {
      const interrupted = await followed.openFollower();
      const { copyFrom } = CopiedStore.prototype;
      CopiedStore.prototype.copyFrom = () => Promise.reject(new Error('interrupted'));
      await interrupted.pass().finally(() => Object.assign(CopiedStore.prototype, { copyFrom }));
      interrupted.close();
    }
    await followed.follow();
    t.deepEqual(await followed.read(), { assam: 2, sencha: 1 });
  });
}
