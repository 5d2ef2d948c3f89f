/** A continuous backup preserves a power loss until the source's node has recorded it. */
import fs from 'node:fs';
import path from 'node:path';
import { lossOf, type StoreLoss } from '../../../lib/core/store/opening.ts';
import { BackupCopy } from '../../../workers/storage/backup/follow/backup-copy.ts';
import { findCluster } from '../../../workers/storage/directory/cluster-file.ts';
import { storeFilesIn } from '../../../workers/storage/directory/directory-names.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { type NodeStoreOptions, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { finalizeCopy } from '../../../workers/storage/store/store-backup.ts';
import { readBootId } from '../../../workers/system/boot-id.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import test from '../../helpers/runner/serial.ts';
import { storeOptions } from '../../helpers/store/store-fixture.ts';

/** Opens a store as its node would, crashes before the first commit, and returns the loss. */
function openAndCrash(directory: string, change?: Partial<NodeStoreOptions>, id = 'a'): StoreLoss {
  const { storePath, markPath } = storeFilesIn(directory, id);
  const store = openNodeStore(
    storeOptions(storePath, {
      markPath,
      nodeId: id,
      clusterId: findCluster(directory)!.clusterId,
      bootId: readBootId(),
      retainsReport: (report) => lossOf(report, false) !== 'nothing',
      ...change,
    }),
  );
  store.discard();
  return lossOf(store.openReport, false);
}

function lossAfterRestore({ parent, latest }: FollowedCluster): StoreLoss {
  const restored = fs.mkdtempSync(path.join(parent, 'restored-'));
  fs.cpSync(fs.realpathSync(latest), restored, { recursive: true });
  return openAndCrash(restored);
}

const powerLoss = { durability: 'normal', bootId: 'earlier' } as const;

for (const kind of ['new', 'resumed']) {
  test(`a ${kind} backup preserves a power loss until the node has recorded it`, async (t) => {
    const followed = new FollowedCluster(t, { requestTimeoutMs: 60_000 });
    await followed.write({ green: 1 });
    if (kind === 'resumed') (await followed.follow()).close();
    for (const id of ['a', 'b', 'c']) openAndCrash(followed.dataDir, powerLoss, id);
    const follower = await followed.openFollower();
    await follower.pass();
    t.is(lossAfterRestore(followed), 'latest');
    t.deepEqual(await followed.read(), { green: 1 });

    await followed.write({ black: 2 });
    await follower.pass();
    t.is(lossAfterRestore(followed), 'nothing');
    t.deepEqual(await followed.read(), { black: 2, green: 1 });
  });
}

test('a power loss survives a checkpoint, and a start that ends before its first commit', async (t) => {
  const followed = new FollowedCluster(t, { requestTimeoutMs: 60_000 });
  await using cluster = await followed.open();
  await cluster.map('teas').set('green', 1);
  (await followed.follow()).close();
  await cluster.node('a').kill();
  await cluster.close();
  const files = storeFilesIn(followed.dataDir, 'a');
  // This changes the boot ID of the crashed session, as a power loss would.
  await finalizeCopy(files, HighWaterMarkFile.peek(files.markPath)!.commitNumber, () => 'normal');
  const follower = await followed.openFollower();
  await follower.pass();
  openAndCrash(followed.dataDir);
  t.like(await follower.pass(), { status: 'advanced' });
  t.is(lossAfterRestore(followed), 'latest');

  const copy = new BackupCopy(fs.realpathSync(followed.latest));
  await copy.checkpointLogs(1);
  t.like(
    copy.nodes.find(({ id }) => id === 'a'),
    { logBytes: 0 },
  );
  t.is(lossAfterRestore(followed), 'latest');
});

for (const [fault, nodes, session] of [
  ['a power loss with durability full', 2, { bootId: 'earlier' }],
  ['a process crash with durability normal', 2, { durability: 'normal' }],
  ['a power loss of the only node', 1, powerLoss],
] as const) {
  test(`a backup reports no loss after ${fault}`, async (t) => {
    const followed = new FollowedCluster(t, { nodes });
    await followed.write({});
    openAndCrash(followed.dataDir, session);
    await (await followed.openFollower()).pass();
    t.is(lossAfterRestore(followed), 'nothing');
  });
}
