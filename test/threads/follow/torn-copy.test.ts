/** A file copy of a backup that is incomplete, or mixes two states, neither opens nor restores. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { BackupCopy } from '../../../workers/storage/backup/follow/backup-copy.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { unpackArchive } from '../../helpers/store/store-archive.ts';

function copyOf(t: ExecutionContext, backup: string): string {
  const copy = quickFolder(t);
  fs.cpSync(fs.realpathSync(backup), copy, { recursive: true });
  return copy;
}

function mix(t: ExecutionContext, base: string, other: string, names: readonly string[]): string {
  const copy = copyOf(t, base);
  for (const name of names) fs.copyFileSync(path.join(other, name), path.join(copy, name));
  return copy;
}

async function assertRejected(t: ExecutionContext, dataDir: string, what: string): Promise<void> {
  const expected = { code: 'RINGLET_STORE_CORRUPT', message: /incomplete or mixes files/ };
  await t.throwsAsync(Cluster.restore(dataDir, quickFolder(t)), expected, what);
  const open = async () => (await Cluster.open({ dataDir, threads: 0 })).close();
  await t.throwsAsync(open, expected, what);
}

/** Returns two states of the same copy of a continuous backup, and a one-time backup of each. */
async function twoStates(t: ExecutionContext) {
  const followed = new FollowedCluster(t);
  await using cluster = await followed.open();
  const follower = await followed.follow();
  const save = async (value: number) => {
    await cluster.map('teas').set('green', value);
    await cluster.repair();
    await follower.pass();
    await cluster.map('teas').set('black', value);
    await follower.pass();
    return {
      latest: copyOf(t, followed.latest),
      backup: (await cluster.backup(quickFolder(t))).path,
    };
  };
  return { followed, first: await save(1), second: await save(2) };
}

test('a copy with files of two states is rejected, whichever is newer', async (t) => {
  const { followed, first, second } = await twoStates(t);
  for (const [base, other] of [
    [first, second],
    [second, first],
  ] as const) {
    for (const names of [['a.db-log0'], ['b.db-log0', 'marks/b.mark'], ['follow.json']])
      await assertRejected(t, mix(t, base.latest, other.latest, names), names.join());
    for (const names of [['a.db'], ['b.db', 'marks/b.mark'], ['marks/backup.json']])
      await assertRejected(t, mix(t, base.backup, other.backup, names), names.join());
  }
  const unlisted = mix(t, first.latest, second.latest, ['a.db-log0']);
  fs.rmSync(path.join(unlisted, 'follow.json'));
  await assertRejected(t, unlisted, 'no manifest');
  for (const intact of [second.latest, second.backup, followed.target]) {
    const { path: dataDir } = await Cluster.restore(intact, quickFolder(t));
    t.deepEqual(await followed.read(dataDir), { green: 2, black: 2 });
  }
});

test('a copy with a missing or truncated file is rejected', async (t) => {
  const { first } = await twoStates(t);
  for (const backup of [first.latest, first.backup]) {
    for (const names of [
      ['a.db'],
      ['marks/b.mark'],
      ['c.db', 'marks/c.mark'],
      ['marks'],
      ['marks', 'follow.json'],
    ]) {
      const copy = copyOf(t, backup);
      for (const name of names) fs.rmSync(path.join(copy, name), { recursive: true, force: true });
      await assertRejected(t, copy, names.join());
    }
    for (const name of ['a.db', backup === first.latest ? 'follow.json' : 'marks/backup.json']) {
      const file = path.join(copyOf(t, backup), name);
      fs.truncateSync(file, Math.floor(fs.statSync(file).size / 2));
      await assertRejected(t, file.slice(0, -name.length), name);
    }
  }
});

test('a store that was copied during a checkpoint is rejected', async (t) => {
  const { first, second } = await twoStates(t);
  await new BackupCopy(second.latest).checkpointLogs(1);
  await assertRejected(t, second.latest, 'an unfinished update');
  await assertRejected(t, mix(t, first.latest, second.latest, ['a.db']), 'a newer store');
  const [older, newer] = [first, second].map(({ latest }) =>
    fs.readFileSync(path.join(latest, 'a.db')),
  );
  const metadataBytes = 3 * older!.readUInt16BE(16);
  older!.copy(newer!, 0, 0, metadataBytes);
  fs.writeFileSync(path.join(first.latest, 'a.db'), newer!);
  await assertRejected(t, first.latest, 'old metadata with newer pages');
});

test('a backup that has been opened and changed opens again', async (t) => {
  const { followed, first } = await twoStates(t);
  for (const backup of [first.latest, first.backup]) {
    await followed.write({ green: 3 }, backup);
    t.false(fs.existsSync(path.join(backup, 'backup.flag')));
    t.deepEqual(await followed.read(backup), { green: 3, black: 1 });
  }
});

test('a copy that overwrites an opened one is checked again', async (t) => {
  const { followed, first, second } = await twoStates(t);
  const mirror = copyOf(t, first.latest);
  await followed.write({ green: 3 }, mirror);
  fs.cpSync(mix(t, second.latest, first.latest, ['b.db-log0', 'marks/b.mark']), mirror, {
    recursive: true,
  });
  await assertRejected(t, mirror, 'an overwritten copy');
  fs.cpSync(second.latest, mirror, { recursive: true });
  await followed.write({ green: 4 }, mirror);
  t.deepEqual(await followed.read(mirror), { green: 4, black: 2 });
});

for (const kind of ['single', 'continuous']) {
  test(`a ${kind} backup of 0.7.0 may lack its marks or a minority of its stores [slow]`, async (t) => {
    const followed = new FollowedCluster(t);
    const without = (names: readonly string[]) => {
      const backup = quickFolder(t);
      unpackArchive(`${kind}-backup-0.7.0`, backup);
      for (const name of names) fs.rmSync(path.join(backup, name), { recursive: true });
      return backup;
    };
    for (const names of [['marks'], ['b.db'], ['c.db', 'marks']]) {
      const backup = without(names);
      const restored = await Cluster.restore(backup, quickFolder(t));
      t.regex(restored.warnings.join(), /earlier release, and lacks/);
      t.deepEqual(await followed.read(restored.path), { green: 1, black: 2 });
      const warned = nextWarning(/RINGLET_BACKUP_INCOMPLETE/);
      t.deepEqual(await followed.read(backup), { green: 1, black: 2 });
      await warned;
    }
    await assertRejected(t, without(['a.db', 'b.db']), 'a majority');
    const { warnings } = await Cluster.restore(without([]), quickFolder(t), {
      at: new Date(Date.now() + 1000),
    });
    t.regex(warnings.join(), /does not record its time/);
  });
}
