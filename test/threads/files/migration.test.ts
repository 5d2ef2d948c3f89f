/** Clusters, commands and continuous backups on data directories in store formats 5 and 6. */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { codeOf } from '../../../lib/core/errors.ts';
import { Cluster, type ClusterOptions, type MigrationProgress } from '../../../lib/index.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { type SourceOptions, useOrCopy } from '../../../lib/terminal/use-or-copy.ts';
import { withCluster } from '../../../lib/terminal/with-cluster.ts';
import { BackupCopy } from '../../../workers/storage/backup/follow/backup-copy.ts';
import { writeManifest } from '../../../workers/storage/backup/follow/copy-manifest.ts';
import { migrationStateOf } from '../../../workers/storage/directory/pending-migrations.ts';
import { inspectNode, surveyDirectory } from '../../../workers/storage/inspect/inspect.ts';
import { migrateStore } from '../../../workers/storage/store/legacy/migration.ts';
import { finalizeCopy } from '../../../workers/storage/store/store-backup.ts';
import { hasOlderFormat } from '../../../workers/storage/store/store-file.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { tableSuffixes } from '../../../workers/storage/wal/file-names.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import {
  archivedItems,
  findProblems,
  unpackCluster,
} from '../../helpers/migration/archived-cluster.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { fillDisk, mountSmallDisk, removeSmallDisk } from '../../helpers/store/small-disk.ts';
import { storeOptions } from '../../helpers/store/store-fixture.ts';

const { signal } = new AbortController();
const patient = { threads: 0, requestTimeoutMs: 60_000 };

function namesIn(directory: string, pattern: RegExp): string[] {
  return fs.readdirSync(directory).filter((name) => pattern.test(name));
}

async function openAndClose(options: ClusterOptions): Promise<void> {
  await (await Cluster.open({ ...patient, ...options })).close();
}

function olderStoresIn(directory: string): string[] {
  return namesIn(directory, /\.db$/).filter((name) => hasOlderFormat(path.join(directory, name)));
}

/** Enough space to migrate one archived store. */
const ONE_STORE_BYTES = 10e6;

function reportFreeSpace(t: ExecutionContext, directory: string, freeBytes: () => number): void {
  const { statfsSync } = fs;
  const real = fs.realpathSync(directory);
  const report = (name: string) => ({
    ...statfsSync(name),
    ...(name === real && { bavail: freeBytes(), bsize: 1 }),
  });
  Object.assign(fs, { statfsSync: report });
  t.teardown(() => void Object.assign(fs, { statfsSync }));
}

test.serial(
  'store migration: nodes on different threads are migrated one at a time and report progress',
  async (t) => {
    const dataDir = unpackCluster(quickFolder(t), 6);
    const reports: MigrationProgress[] = [];
    const onMigrationProgress = (progress: MigrationProgress) => {
      reports.push(progress);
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

test.serial('store migration: the event loop of the application keeps running', async (t) => {
  const dataDir = unpackCluster(quickFolder(t), 6);
  let wasUnfinished = false;
  const onMigrationProgress = ({ node }: MigrationProgress) => {
    wasUnfinished ||= fs.existsSync(path.join(dataDir, `${node}.db.new`));
  };
  await openAndClose({ dataDir, onMigrationProgress });
  t.true(wasUnfinished);
});

test.serial('store migration: a file with user-defined tables is kept and reported', async (t) => {
  const dataDir = unpackCluster(quickFolder(t), 6);
  new Database(path.join(dataDir, 'b.db')).exec('CREATE TABLE chunk AS SELECT 7 AS a').close();
  const messages: string[] = [];
  const onWarning = (warning: Error) => {
    if (codeOf(warning) === 'RINGLET_OLD_STORE_KEPT') messages.push(warning.message);
  };
  process.on('warning', onWarning);
  t.teardown(() => void process.off('warning', onWarning));
  await using cluster = await Cluster.open({ ...patient, dataDir });
  t.deepEqual(await findProblems(cluster), []);
  t.deepEqual(namesIn(dataDir, /\.db\./), ['b.db.before-migration']);
  t.regex(messages.join(), /node b .*b\.db\.before-migration/);
  const kept = new Database(path.join(dataDir, 'b.db.before-migration'));
  t.deepEqual(kept.prepare('SELECT a FROM chunk').all(), [{ a: 7 }]);
  kept.close();
});

/** Returns a directory in which the store of node b has a user-defined table of this size. */
function unpackWithUserTable(t: ExecutionContext, bytes: number): string {
  const dataDir = unpackCluster(quickFolder(t), 6);
  new Database(path.join(dataDir, 'b.db'))
    .exec(`CREATE TABLE mine AS SELECT randomblob(${bytes})`)
    .close();
  return dataDir;
}

test.serial('store migration: the copy of an old file pauses, and shows its progress', (t) => {
  const dataDir = unpackWithUserTable(t, 4e6);
  const { clusterId } = JSON.parse(fs.readFileSync(path.join(dataDir, 'cluster.json'), 'utf8'));
  const file = path.join(dataDir, 'b.db');
  const kept = `${file}.before-migration`;
  const sizes = new Set<number>();
  const migration = migrateStore(storeOptions(file, { clusterId, nodeId: 'b' }));
  let original = Buffer.alloc(0);
  runBlocking(migration, () => {
    if (!fs.existsSync(kept) || !hasOlderFormat(file)) return;
    sizes.add(fs.statSync(kept).size);
    original = fs.readFileSync(file);
    const state = migrationStateOf(dataDir);
    fs.utimesSync(kept, 0, fs.statSync(kept).mtimeMs / 1000 + 1);
    t.not(migrationStateOf(dataDir), state);
  });
  t.true(sizes.size > 4);
  t.true(original.equals(fs.readFileSync(kept)));
});

test.serial('store migration: the space of an interrupted copy counts as free', async (t) => {
  const dataDir = unpackWithUserTable(t, 1);
  const kept = path.join(dataDir, 'b.db.before-migration');
  fs.copyFileSync(path.join(dataDir, 'b.db'), kept);
  reportFreeSpace(
    t,
    dataDir,
    () => ONE_STORE_BYTES - (fs.statSync(kept, { throwIfNoEntry: false })?.size ?? 0),
  );
  await openAndClose({ dataDir });
  t.deepEqual(olderStoresIn(dataDir), []);
});

test.serial('store migration: a progress listener that throws does not stop it', async (t) => {
  const onMigrationProgress = () => {
    throw new Error('the listener has a bug');
  };
  const dataDir = unpackCluster(quickFolder(t));
  await using cluster = await Cluster.open({ ...patient, dataDir, onMigrationProgress });
  t.deepEqual(await findProblems(cluster), []);
});

for (const format of [5, 6] as const) {
  test.serial(
    `inspection counts the same items before and after the migration of format ${format}`,
    async (t) => {
      const dataDir = unpackCluster(quickFolder(t), format);
      const maps = [{ map: 'teas', count: Object.keys(archivedItems()).length }];
      for (const isOld of [true, false]) {
        if (!isOld) await (await Cluster.open({ ...patient, dataDir })).close();
        const bytes = fs.readFileSync(path.join(dataDir, 'a.db'));
        const survey = surveyDirectory(dataDir)!;
        const { problems, content } = await inspectNode(survey, survey.nodes[0]!, signal);
        t.deepEqual([problems, content?.maps], [[], maps]);
        t.is(hasOlderFormat(path.join(dataDir, 'a.db')), isOld);
        t.true(bytes.equals(fs.readFileSync(path.join(dataDir, 'a.db'))));
      }
    },
  );
}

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
    reportFreeSpace(t, dataDir, () =>
      isFull && !hasOlderFormat(path.join(dataDir, 'b.db')) ? 0 : ONE_STORE_BYTES,
    );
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
  'store migration: an attempt that has exceeded a quota is not repeated at once',
  async (t) => {
    const dataDir = unpackCluster(quickFolder(t), 6);
    const { openSync } = fs;
    let attemptCount = 0;
    const openWithQuota: typeof openSync = (file, flags, mode) => {
      if (!String(file).endsWith('c.db.new')) return openSync(file, flags, mode);
      attemptCount++;
      throw Object.assign(new Error('disk quota exceeded'), { code: 'EDQUOT' });
    };
    Object.assign(fs, { openSync: openWithQuota });
    t.teardown(() => void Object.assign(fs, { openSync }));
    await using cluster = await Cluster.open({ ...patient, dataDir });
    t.regex(JSON.stringify(cluster.events.recent), /keep retrying.*c\.db.* needs about \d+ MiB/);
    await sleep(500);
    t.is(attemptCount, 1);
  },
);

test.serial(
  'store migration: on a full disk the cluster does not open, but CLI commands read from a temporary copy',
  async (t) => {
    const dataDir = unpackCluster(quickFolder(t));
    reportFreeSpace(t, dataDir, () => 0);
    await t.throwsAsync(openAndClose({ dataDir }), { code: 'RINGLET_DISK_FULL' });
    const lines: string[] = [];
    const terminal = {
      signal,
      output: { ...createOutput(true), remark: (line: string) => void lines.push(line) },
    };
    const read = (copy: SourceOptions) =>
      withCluster({ ...copy, ...patient }, terminal, findProblems);
    t.deepEqual(await useOrCopy(dataDir, terminal, read), []);
    t.is(lines.filter((line) => line.startsWith('Migrating node')).length, 3);
  },
);

test.serial(
  'store migration: a continuous backup of an old-format cluster continues after the cluster is migrated',
  async (t) => {
    const followed = new FollowedCluster(t, patient);
    unpackCluster(followed.dataDir, 6);
    const follower = await followed.follow();
    t.deepEqual(olderStoresIn(followed.latest), []);
    t.true(hasOlderFormat(path.join(followed.dataDir, 'a.db')));
    await followed.write({ green: 1 });
    await follower.pass();
    t.deepEqual(await followed.read(), { ...archivedItems(), green: 1 });
    t.deepEqual(followed.missed, []);
  },
);

/** Gives a copy the unmigrated stores and the manifest that an earlier release would leave. */
async function downgradeCopy(directory: string, source: string): Promise<void> {
  const copy = new BackupCopy(directory);
  const nodes = copy.nodes.map(async ({ fileBytes: _bytes, fileChecksum: _checksum, ...node }) => {
    const store = copy.storeOf(node.id);
    for (const suffix of tableSuffixes.filter((one) =>
      fs.existsSync(`${source}/${node.id}.db${one}`),
    ))
      fs.copyFileSync(path.join(source, `${node.id}.db${suffix}`), store.files.storePath + suffix);
    await finalizeCopy(store.files, node.position.commitNumber);
    return { ...node, blockBytes: store.blockBytes };
  });
  writeManifest(directory, { ...copy.manifest!, nodes: await Promise.all(nodes) });
}

for (const format of [5, 6] as const) {
  test.serial(
    `store migration: a continuous backup resumes in a target of format ${format}, and migrates it at a checkpoint [slow]`,
    async (t) => {
      const followed = new FollowedCluster(t, patient);
      unpackCluster(followed.dataDir, format);
      const first = await followed.follow();
      first.close();
      const manifests = fs.globSync('*/follow.json', { cwd: first.paths.copiesPath });
      const directories = manifests.map((name) => path.join(first.paths.copiesPath, name, '..'));
      t.is(directories.length, 2);
      for (const directory of directories) await downgradeCopy(directory, followed.dataDir);
      followed.events.length = 0;

      await followed.write({ green: 1 });
      (await followed.follow()).close();
      t.is(olderStoresIn(followed.latest).length, 3);
      t.deepEqual(await followed.read(), { ...archivedItems(), green: 1 });

      for (const copy of directories.map((directory) => new BackupCopy(directory))) {
        // Only a long log is checkpointed.
        const nodes = copy.nodes.map((node) => ({ ...node, logBytes: 2 ** 30 }));
        copy.manifest = { ...copy.manifest!, nodes };
        await copy.checkpointLogs();
      }
      await followed.write({ black: 2 });
      await followed.follow();
      t.deepEqual([...olderStoresIn(followed.latest), ...namesIn(followed.latest, /blocks/)], []);
      t.deepEqual(await followed.read(), { ...archivedItems(), green: 1, black: 2 });
      t.deepEqual(
        followed.events.filter(({ type }) => type === 'copying'),
        [],
      );
    },
  );
}

const disk = mountSmallDisk('64m');
test.after.always(() => {
  if (disk !== null) removeSmallDisk(disk);
});

needing(
  'the right to mount',
  disk !== null,
  test.serial,
)(
  'a migration that runs out of space leaves its store intact, and can be repeated [slow]',
  async (t) => {
    const dataDir = unpackCluster(path.join(disk!, 'data'), 6);
    const onMigrationProgress = ({ node }: MigrationProgress) => {
      if (node === 'a' && !fs.existsSync(path.join(disk!, 'fill'))) fillDisk(disk!);
    };
    await t.throwsAsync(openAndClose({ dataDir, onMigrationProgress }), {
      code: 'RINGLET_DISK_FULL',
    });
    t.deepEqual(namesIn(dataDir, /\.db\./), []);
    t.is(olderStoresIn(dataDir).length, 3);
    fs.rmSync(path.join(disk!, 'fill'));
    await using cluster = await Cluster.open({ ...patient, dataDir });
    t.deepEqual(await findProblems(cluster), []);
  },
);
