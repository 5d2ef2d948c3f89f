/** Clusters, commands and continuous backups on a data directory in store format 5. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Cluster, type MigrationProgress } from '../../../lib/index.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { useOrCopy } from '../../../lib/terminal/use-or-copy.ts';
import { withCluster } from '../../../lib/terminal/with-cluster.ts';
import { BackupCopy } from '../../../workers/follow/backup-copy.ts';
import { writeManifest } from '../../../workers/follow/copy-manifest.ts';
import { inspectNode, surveyDirectory } from '../../../workers/inspect/inspect.ts';
import { finalizeCopy } from '../../../workers/store/store-backup.ts';
import { hasOlderFormat } from '../../../workers/store/store-file.ts';
import { tableSuffixes } from '../../../workers/wal/file-names.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import {
  archivedItems,
  findProblems,
  unpackCluster,
} from '../../helpers/migration/archived-cluster.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { fillDisk, mountSmallDisk, removeSmallDisk } from '../../helpers/store/small-disk.ts';

const { signal } = new AbortController();
const patient = { threads: 0, requestTimeoutMs: 60_000 };

function namesIn(directory: string, pattern: RegExp): string[] {
  return fs.readdirSync(directory).filter((name) => pattern.test(name));
}

/** Makes a directory's disk report no free space while `isFull` returns true. */
function reportFullDisk(t: ExecutionContext, directory: string, isFull: () => boolean): void {
  const { statfsSync } = fs;
  const real = fs.realpathSync(directory);
  const report = (name: string) => ({
    ...statfsSync(name),
    ...(name === real && isFull() && { bavail: 0 }),
  });
  Object.assign(fs, { statfsSync: report });
  t.teardown(() => void Object.assign(fs, { statfsSync }));
}

test.serial(
  'store migration: nodes on different threads are migrated one at a time and report progress',
  async (t) => {
    const dataDir = unpackCluster(quickFolder(t));
    const reports: MigrationProgress[] = [];
    const onMigrationProgress = (progress: MigrationProgress) => {
      reports.push(progress);
      t.true(namesIn(dataDir, /\.db\.new/).length <= 1);
    };
    await using cluster = await Cluster.open({
      ...patient,
      dataDir,
      threads: 3,
      onMigrationProgress,
    });
    t.regex(reports.map(({ node }) => node).join(''), /^a{3,}b{3,}c{3,}$/);
    t.is(reports.filter((one) => one.migratedBytes === one.totalBytes).length, 3);
    t.deepEqual(await findProblems(cluster), []);
    t.deepEqual(namesIn(dataDir, /\.db(\.|-blocks)/), []);
  },
);

test.serial('store migration: a progress listener that throws does not stop it', async (t) => {
  const onMigrationProgress = () => {
    throw new Error('the listener has a bug');
  };
  const dataDir = unpackCluster(quickFolder(t));
  await using cluster = await Cluster.open({ ...patient, dataDir, onMigrationProgress });
  t.deepEqual(await findProblems(cluster), []);
});

test.serial('inspection counts the same items before and after the migration', async (t) => {
  const dataDir = unpackCluster(quickFolder(t));
  const maps = [{ map: 'teas', count: Object.keys(archivedItems()).length }];
  for (const isOld of [true, false]) {
    if (!isOld) await (await Cluster.open({ ...patient, dataDir })).close();
    const survey = surveyDirectory(dataDir)!;
    const { problems, content } = await inspectNode(survey, survey.nodes[0]!, signal);
    t.deepEqual([problems, content?.maps], [[], maps]);
    t.is(hasOlderFormat(path.join(dataDir, 'a.db')), isOld);
  }
});

test.serial(
  'store migration: a store with a truncated block file is quarantined, and the others are migrated',
  async (t) => {
    const dataDir = unpackCluster(quickFolder(t));
    fs.truncateSync(path.join(dataDir, 'a.db-blocks'), 100_000);
    const survey = surveyDirectory(dataDir)!;
    const { problems } = await inspectNode(survey, survey.nodes[0]!, signal);
    t.deepEqual(problems, ['the block file (.db-blocks) is missing or truncated']);
    await using cluster = await Cluster.open({ ...patient, dataDir });
    t.deepEqual(namesIn(dataDir, /blocks|db\.new/), ['a.db.corrupt-1-blocks']);
    t.is(await cluster.map('teas').count(), Object.keys(archivedItems()).length);
  },
);

test.serial(
  'store migration: a node without disk space stays down, can be backed up, and is migrated later',
  async (t) => {
    const dataDir = unpackCluster(quickFolder(t));
    let isFull = true;
    reportFullDisk(t, dataDir, () => isFull && !hasOlderFormat(path.join(dataDir, 'b.db')));
    await using cluster = await Cluster.open({ ...patient, dataDir, restartNodes: false });
    t.regex(JSON.stringify(cluster.events.recent), /c\.db.* needs about \d+ MiB/);
    const backup = await cluster.backup(path.join(quickFolder(t), 'backup'));
    isFull = false;
    await cluster.node('c').restart();
    t.deepEqual(await findProblems(cluster), []);
    await using restored = await Cluster.open({ ...patient, dataDir: backup.path });
    t.deepEqual(await findProblems(restored), []);
  },
);

test.serial(
  'store migration: on a full disk the cluster does not open, but CLI commands read from a temporary copy',
  async (t) => {
    const dataDir = unpackCluster(quickFolder(t));
    reportFullDisk(t, dataDir, () => true);
    await t.throwsAsync(Cluster.open({ ...patient, dataDir }), { code: 'RINGLET_DISK_FULL' });
    const lines: string[] = [];
    const terminal = {
      signal,
      output: { ...createOutput(true), remark: (line: string) => void lines.push(line) },
    };
    const read = (copy: string) =>
      withCluster({ ...patient, dataDir: copy }, terminal, findProblems);
    t.deepEqual(await useOrCopy(dataDir, terminal, read), []);
    t.is(lines.filter((line) => line.startsWith('Migrating node')).length, 3);
  },
);

test.serial(
  'store migration: a continuous backup of an old-format cluster continues after the cluster is migrated',
  async (t) => {
    const followed = new FollowedCluster(t, patient);
    unpackCluster(followed.dataDir);
    const follower = await followed.follow();
    t.deepEqual(namesIn(followed.latest, /blocks/), []);
    t.true(hasOlderFormat(path.join(followed.dataDir, 'a.db')));
    await followed.write({ green: 1 });
    await follower.pass();
    t.deepEqual(await followed.read(), { ...archivedItems(), green: 1 });
    t.deepEqual(followed.missed, []);
  },
);

/** Gives a copy the unmigrated stores and the manifest that a follower of format 5 would leave. */
async function downgradeCopy(directory: string, source: string): Promise<void> {
  const copy = new BackupCopy(directory);
  const nodes = copy.nodes.map(async ({ fileBytes: _, ...node }) => {
    const store = copy.storeOf(node.id);
    for (const suffix of tableSuffixes)
      fs.copyFileSync(path.join(source, `${node.id}.db${suffix}`), store.files.storePath + suffix);
    await finalizeCopy(store.files, node.position.commitNumber);
    return { ...node, blockBytes: store.blockBytes };
  });
  writeManifest(directory, { ...copy.manifest!, nodes: await Promise.all(nodes) });
}

test.serial(
  'store migration: a continuous backup resumes in an old-format target, and migrates it at a checkpoint [slow]',
  async (t) => {
    const followed = new FollowedCluster(t, patient);
    unpackCluster(followed.dataDir);
    const first = await followed.follow();
    first.close();
    const manifests = fs.globSync('*/follow.json', { cwd: first.paths.copiesPath });
    const directories = manifests.map((name) => path.join(first.paths.copiesPath, name, '..'));
    t.is(directories.length, 2);
    for (const directory of directories) await downgradeCopy(directory, followed.dataDir);
    followed.events.length = 0;

    await followed.write({ green: 1 });
    (await followed.follow()).close();
    t.is(namesIn(followed.latest, /blocks/).length, 3);
    t.deepEqual(await followed.read(), { ...archivedItems(), green: 1 });

    for (const copy of directories.map((directory) => new BackupCopy(directory))) {
      // Only a long log is checkpointed.
      const nodes = copy.nodes.map((node) => ({ ...node, logBytes: 2 ** 30 }));
      copy.manifest = { ...copy.manifest!, nodes };
      await copy.checkpointLogs();
    }
    await followed.write({ black: 2 });
    await followed.follow();
    t.deepEqual(namesIn(followed.latest, /blocks/), []);
    t.deepEqual(await followed.read(), { ...archivedItems(), green: 1, black: 2 });
    t.deepEqual(
      followed.events.filter(({ type }) => type === 'copying'),
      [],
    );
  },
);

const disk = mountSmallDisk('64m');
test.after.always(() => {
  if (disk !== null) removeSmallDisk(disk);
});

needing(
  'the right to mount',
  disk !== null,
  test.serial,
)(
  'a migration that runs out of space leaves the old stores intact, and can be repeated [slow]',
  async (t) => {
    const dataDir = unpackCluster(path.join(disk!, 'data'));
    const onMigrationProgress = () => fillDisk(disk!);
    await t.throwsAsync(Cluster.open({ ...patient, dataDir, onMigrationProgress }), {
      code: 'RINGLET_DISK_FULL',
    });
    t.deepEqual(namesIn(dataDir, /\.db\./), []);
    fs.rmSync(path.join(disk!, 'fill'));
    await using cluster = await Cluster.open({ ...patient, dataDir });
    t.deepEqual(await findProblems(cluster), []);
  },
);
