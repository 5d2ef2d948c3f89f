/**
 * Tests `ringlet inspect` on directories that are intact, in use, left by a killed process or
 * corrupt. Its predicted open result is compared with a real open, and the directory must not
 * change.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { fc, testProp } from '@fast-check/ava';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { isRingletError } from '../../../lib/core/errors.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import {
  combineReports,
  type DirectoryReport,
  inspectNode,
  type NodeReport,
  type Opening,
  surveyDirectory,
} from '../../../workers/storage/inspect/inspect.ts';
import { copyStore } from '../../../workers/storage/store/store-copy.ts';
import {
  FILLED_COMMITS,
  FILLED_COUNT,
  FILLED_PARTITIONS,
  filledKey,
  fillFolder,
  fillMap,
  folderNodes,
  holdFolder,
  openFolder,
  secretOf,
  snapshotOf,
} from '../../helpers/store/data-folder.ts';
import {
  bytesOf,
  flipByte,
  keyOf,
  partitionId,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';
import { StoredRows } from '../../helpers/store/table-layout.ts';
import '../../helpers/runner/same-cases.ts';

const signal = new AbortController().signal;
const isRoot = process.getuid?.() === 0;

/**
 * Template directories that the tests copy: cleanly closed, an older state of that one, left by a
 * killed process, and single-node.
 */
const made = { clean: '', older: '', killed: '', alone: '' };

test.before(async () => {
  // Inspection creates its temporary copies in this directory.
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-test-'));
  process.env.TMPDIR = folder;
  for (const name of Object.keys(made) as (keyof typeof made)[]) made[name] = `${folder}/${name}`;
  await fillFolder(made.older);
  fs.cpSync(made.older, made.clean, { recursive: true });
  await fillFolder(made.clean);
  await (await holdFolder(made.killed)).kill();
  await fillFolder(made.alone, ['a']);
});

test.after.always((t) => {
  const folder = process.env.TMPDIR!;
  const left = fs.readdirSync(folder).filter((name) => /^ringlet-\w{6}$/.test(name));
  fs.rmSync(folder, { recursive: true });
  t.deepEqual(left, [], 'temporary copies are removed');
});

function copyOf(t: ExecutionContext, name: keyof typeof made): string {
  const folder = path.join(temporaryFolder(t), 'data');
  fs.cpSync(made[name], folder, { recursive: true });
  return folder;
}

/** Inspects a directory, and fails if that modifies it. */
async function inspect(t: ExecutionContext, folder: string): Promise<DirectoryReport> {
  const before = snapshotOf(folder);
  const report = await inspectFolder(folder);
  t.deepEqual(snapshotOf(folder), before, 'the directory is unchanged');
  return report;
}

async function inspectFolder(folder: string): Promise<DirectoryReport> {
  const survey = surveyDirectory(folder)!;
  const nodes: NodeReport[] = [];
  for (const node of survey.nodes) nodes.push(await inspectNode(survey, node, signal));
  return combineReports(survey, nodes);
}

/** Opens the stores. Returns each node's result, and whether it has every record. */
function openReally(
  folder: string,
  nodeIds: readonly string[],
): (Opening & { readonly isWhole: boolean })[] {
  return nodeIds.map((id) => {
    try {
      const { directory, stores } = openFolder(folder, nodeIds, 'full', [id]);
      const store = stores.get(id)!;
      const { openReport } = store;
      const count = countRecords(store);
      store.discard();
      directory.close();
      return { ...openReport, isWhole: count === FILLED_COUNT };
    } catch (error) {
      if (!isRingletError(error)) throw error;
      return { status: 'refused', detail: error.message, isWhole: false };
    }
  });
}

// --- Intact directories --------------------------------------------------------------------------

const filledContent = {
  partitionCount: FILLED_PARTITIONS,
  tombstoneCount: 1,
  expiredCount: 0,
  siblingCountMax: 2,
};

test('inspect reports a cleanly closed directory as intact, with its record counts', async (t) => {
  const report = await inspect(t, copyOf(t, 'clean'));
  t.like(report, { verdict: 'sound', ownerPid: null });
  t.deepEqual(report.problems, []);
  t.like(report.cluster, { format: 8, seed: 42, partitions: 64, replicationFactor: 3 });
  t.deepEqual(
    report.nodes.map(({ id, weight }) => [id, weight]),
    [
      ['a', 1],
      ['b', 2],
      ['c', 1],
    ],
  );
  for (const node of report.nodes) {
    t.like(node, { isWhole: true, fileCheck: 'ok', logBytes: null, setAside: [] });
    t.deepEqual(node.opening, { status: 'opened', detail: '' });
    const { session, content } = node;
    t.like(session, { durability: 'full', isClean: true, isSameBoot: true });
    t.is(session!.commitNumber, 2 * FILLED_COMMITS);
    t.deepEqual(node.mark, { seq: 2 * FILLED_COMMITS, incarnation: session!.incarnation });
    t.like(content, filledContent);
    t.like(content!.spaces.records, { count: FILLED_COUNT, tableCount: FILLED_COUNT });
    t.like(content!.spaces.hints, { count: 1, tableCount: 1, journalCount: 0, damagedCount: 0 });
    t.like(content!.spaces.notes, { count: 1, tableCount: 1, journalCount: 0, damagedCount: 0 });
    t.like(content!.journal, { rowCount: 0, lastSeq: 2 * FILLED_COMMITS, damagedCount: 0 });
  }
});

test('inspect counts buckets, maps and transactions separately', async (t) => {
  const folder = copyOf(t, 'clean');
  await fillMap(folder);
  const { verdict, nodes } = await inspect(t, folder);
  t.is(verdict, 'sound');
  for (const { content } of nodes) {
    t.deepEqual(content!.buckets, [{ bucket: 'carts', count: FILLED_COUNT - 1 }]);
    t.deepEqual(content!.maps, [{ map: 'orders', count: 2 }]);
    t.like(content, { transactionCount: 1, tombstoneCount: 2, expiredCount: 1 });
  }
  for (const number of [50, 51]) flipText(`${folder}/a.db`, secretOf(number));
  const { problems } = await inspect(t, folder);
  t.deepEqual(problems, [
    'a: corrupt records: 2 (map orders/ann/tea in partition 0, transaction 1a in partition 0)',
  ]);
});

test('inspect includes the records in the write-ahead log after a process was killed', async (t) => {
  const folder = copyOf(t, 'killed');
  const report = await inspect(t, folder);
  t.like(report, { verdict: 'sound', ownerPid: null });
  for (const { id, opening, content, session, logBytes } of report.nodes) {
    t.deepEqual(opening, { status: 'recovered', detail: '' });
    t.like(session, { isClean: false, commitNumber: FILLED_COMMITS });
    const logs = fs.readdirSync(folder).filter((name) => /\.db-(wal|log)/.test(name));
    const sizes = logs.map((name) =>
      name.startsWith(id) ? fs.statSync(`${folder}/${name}`).size : 0,
    );
    t.is(
      logBytes,
      sizes.reduce((sum, size) => sum + size),
    );
    t.true(logBytes! > 0);
    t.like(content, filledContent);
    const { records, hints, notes } = content!.spaces;
    t.deepEqual([records.count, hints.count, notes.count], [FILLED_COUNT, 1, 1]);
    t.true(content!.journal.rowCount > 0);
    t.true(records.tableCount < FILLED_COUNT, 'some records are only in the journal');
    t.is(hints.journalCount, 2, 'the journal count includes the removed hint');
  }
});

test('inspect reports the PID that holds a directory and does not break its lock', async (t) => {
  const folder = path.join(temporaryFolder(t), 'data');
  const owner = await holdFolder(folder);
  const report = await inspect(t, folder);
  t.like(report, { verdict: 'sound', isInUse: true, ownerPid: owner.pid });
  t.deepEqual(
    report.nodes.map(({ content }) => content!.spaces.records.count),
    folderNodes.map(() => FILLED_COUNT),
  );
  t.throws(() => openFolder(folder), { code: 'RINGLET_DATADIR_LOCKED' });
  await owner.kill();
  t.is(surveyDirectory(folder)!.ownerPid, null);
});

test('inspect reports no false corruption during concurrent writes', async (t) => {
  const folder = path.join(temporaryFolder(t), 'data');
  const owner = await holdFolder(folder, true);
  const seen = new Set<number>();
  for (let round = 0; round < 20; round++) {
    const { verdict, problems, nodes } = await inspectFolder(folder);
    t.is(verdict, 'sound', problems.join('; '));
    for (const { session } of nodes) if (session !== null) seen.add(session.commitNumber);
  }
  await owner.kill();
  t.true(seen.size > 3, 'the stores were written to during the inspections');
  t.is((await inspect(t, folder)).verdict, 'sound');
});

test('inspect reports the directory of an in-memory cluster as intact', async (t) => {
  const folder = path.join(temporaryFolder(t), 'data');
  await fillFolder(folder, ['a', 'b'], 'memory');
  const report = await inspect(t, folder);
  t.is(report.verdict, 'sound');
  t.deepEqual(
    report.nodes.map(({ opening, fileBytes }) => [opening.status, fileBytes]),
    [
      ['created', null],
      ['created', null],
    ],
  );
});

// --- Corruption ----------------------------------------------------------------------------------

/** Flips a byte in every occurrence of the text, so that the live occurrence is among them. */
function flipText(file: string, text: string): void {
  const bytes = fs.readFileSync(file);
  let offset = bytes.indexOf(text);
  if (offset === -1) throw new Error(`${text} is not in the file`);
  for (; offset !== -1; offset = bytes.indexOf(text, offset + 1)) flipByte(file, offset);
}

function change(file: string, sql: string): void {
  const database = new Database(file);
  database.exec(sql);
  database.close();
}

interface Damage {
  readonly title: string;
  readonly from: keyof typeof made;
  /** Corrupts node a, or the directory. */
  readonly apply: (folder: string) => void;
  readonly status: Opening['status'];
  readonly problems: readonly RegExp[];
}

const damages: readonly Damage[] = [
  {
    title: 'a flipped byte in a record',
    from: 'clean',
    apply: (folder) => flipText(`${folder}/a.db`, secretOf(3)),
    status: 'opened',
    problems: [/^a: corrupt records: 1 \(carts\/cart%3A3 in partition 3\)$/],
  },
  {
    title: 'a flipped byte in a hint',
    from: 'clean',
    apply: (folder) => flipText(`${folder}/a.db`, 'hint 1'),
    status: 'opened',
    problems: [/^a: corrupt hints: 1 \(carts\/cart%3A100 in partition 5\)$/],
  },
  {
    title: 'a corrupt write-ahead log record',
    from: 'killed',
    apply: (folder) => flipText(`${folder}/a.db-log1`, 'epoch'),
    status: 'rolled-back',
    problems: [/^a: the journal has 1 corrupt row$/],
  },
  {
    title: 'a corrupt metadata row',
    from: 'clean',
    apply: (folder) => change(`${folder}/a.db`, 'UPDATE meta SET incarnation = incarnation + 1'),
    status: 'salvaged',
    problems: [/^a: the metadata row fails its checksum$/],
  },
  {
    title: 'a corrupt SQLite page',
    from: 'clean',
    apply: (folder) => flipByte(`${folder}/a.db`, 2 * 8192),
    status: 'salvaged',
    problems: [/^a: /],
  },
  {
    title: 'a missing table',
    from: 'clean',
    apply: (folder) => change(`${folder}/a.db`, 'DROP TABLE hint'),
    status: 'salvaged',
    problems: [/^a: the file does not have the tables of a Ringlet store$/],
  },
  {
    title: 'a corrupt file header',
    from: 'clean',
    apply: (folder) => flipByte(`${folder}/a.db`, 3),
    status: 'salvaged',
    problems: [/^a: the file is not a SQLite database$/],
  },
  {
    title: 'a truncated store file',
    from: 'clean',
    apply: (folder) => fs.truncateSync(`${folder}/a.db`, 3 * 8192),
    status: 'quarantined',
    problems: [/^a: /],
  },
  {
    title: 'an empty store file',
    from: 'clean',
    apply: (folder) => fs.truncateSync(`${folder}/a.db`, 0),
    status: 'quarantined',
    problems: [/^a: the file is truncated$/],
  },
  {
    title: 'a truncated write-ahead log',
    from: 'killed',
    apply: (folder) => fs.truncateSync(`${folder}/a.db-log1`, 200),
    status: 'rolled-back',
    problems: [/^a: the file ends at commit \d+, but commit 15 was completed$/],
  },
  {
    title: 'a missing write-ahead log',
    from: 'killed',
    apply: (folder) => fs.rmSync(`${folder}/a.db-log1`),
    status: 'rolled-back',
    problems: [/^a: the file ends at commit 8, but commit 15 was completed$/],
  },
  {
    title: 'a missing store file',
    from: 'clean',
    apply: (folder) => fs.rmSync(`${folder}/a.db`),
    status: 'rolled-back',
    problems: [/^a: the file is missing$/],
  },
  {
    title: 'a write-ahead log without its store file',
    from: 'killed',
    apply: (folder) => {
      fs.rmSync(`${folder}/a.db`);
      fs.rmSync(`${folder}/marks/a.mark`);
    },
    status: 'rolled-back',
    problems: [/^a: the file is missing$/],
  },
  {
    title: 'a missing store file and high-water mark',
    from: 'clean',
    apply: (folder) => {
      fs.rmSync(`${folder}/a.db`);
      fs.rmSync(`${folder}/marks/a.mark`);
    },
    status: 'created',
    problems: [/^a: the file and its high-water mark are missing$/],
  },
  {
    title: 'a missing high-water mark file',
    from: 'clean',
    apply: (folder) => fs.rmSync(`${folder}/marks/a.mark`),
    status: 'rolled-back',
    problems: [/^a: the high-water mark file, which records the last commit, is missing$/],
  },
  {
    title: 'a corrupt high-water mark file',
    from: 'clean',
    apply: (folder) => fs.writeFileSync(`${folder}/marks/a.mark`, 'nothing'),
    status: 'rolled-back',
    problems: [/^a: the high-water mark file, which records the last commit, is missing$/],
  },
  {
    title: 'a store file replaced by an older version',
    from: 'clean',
    apply: (folder) => fs.copyFileSync(`${made.older}/a.db`, `${folder}/a.db`),
    status: 'rolled-back',
    problems: [/^a: the file ends at commit 15, but commit 30 was completed$/],
  },
  {
    title: 'a store file from another node',
    from: 'clean',
    apply: (folder) => fs.copyFileSync(`${folder}/b.db`, `${folder}/a.db`),
    status: 'refused',
    problems: [/^a: it belongs to node "b" of cluster "[0-9a-f]{32}"$/],
  },
  {
    title: 'a store file from another cluster',
    from: 'clean',
    apply: (folder) => fs.copyFileSync(`${made.killed}/a.db`, `${folder}/a.db`),
    status: 'refused',
    problems: [/^a: it belongs to node "a" of cluster "[0-9a-f]{32}"$/],
  },
  {
    title: 'the missing store file of a single-node cluster',
    from: 'alone',
    apply: (folder) => fs.rmSync(`${folder}/a.db`),
    status: 'refused',
    problems: [/^a: the file is missing$/],
  },
];

for (const { title, from, apply, status, problems } of damages) {
  test(`inspect detects ${title} and predicts the result of opening the store`, async (t) => {
    const folder = copyOf(t, from);
    apply(folder);
    const report = await inspect(t, folder);
    t.is(report.verdict, 'damaged');
    t.is(report.problems.length, problems.length, report.problems.join('; '));
    for (const [index, problem] of problems.entries()) t.regex(report.problems[index]!, problem);
    const found = report.nodes.find(({ id }) => id === 'a')!.opening;
    t.is(found.status, status);
    const nodeIds = report.nodes.map(({ id }) => id);
    for (const [index, really] of openReally(folder, nodeIds).entries()) {
      const { opening } = report.nodes[index]!;
      t.is(opening.status, really.status);
      // The message also has file names before and after this text.
      const detail = opening.detail.replace(/^it belongs/, 'belongs');
      // A store words corruption differently than the full page check does.
      const isOfPages = detail.startsWith('***');
      t.true(isOfPages || really.detail.includes(detail), `${really.detail} - ${detail}`);
    }
  });
}

const corruptKeys: Record<string, (rows: StoredRows) => void> = {
  'a metadata entry moved to another partition': (rows) => rows.setPartition({ space: 'notes' }, 8),
  'a record in an impossible partition': (rows) => rows.setPartition({ partition: 0 }, -1),
  'a record with an altered key': (rows) => rows.setKey({ keySuffix: ':7' }, '\x05\xc3\xa9 \n'),
  'a hint with an altered key': (rows) => rows.setKey({ space: 'hints' }, '\x01'),
};

for (const [title, damage] of Object.entries(corruptKeys)) {
  test(`inspect reports ${title} as corruption, and the store is salvaged`, async (t) => {
    const folder = copyOf(t, 'clean');
    damage(new StoredRows(`${folder}/a.db`));
    const { problems, nodes } = await inspect(t, folder);
    t.deepEqual(problems, ['a: the rows of the store are missing or out of order']);
    t.is(nodes[0]!.opening.status, 'salvaged');
    fs.rmSync(`${folder}/marks/a.mark`);
    t.regex(openReally(folder, folderNodes)[0]!.detail, /the store was rebuilt/);
  });
}

test('inspect lists only the first 20 corrupt records, with escaped keys', async (t) => {
  const folder = copyOf(t, 'clean');
  const { directory, stores } = openFolder(folder);
  for (let index = 0; index < 50; index++) {
    stores.get('a')!.put(partitionId(9), keyOf(`\x05\xc3\xa9 \n${index}`), bytesOf('value'));
  }
  for (const store of stores.values()) store.close();
  directory.close();
  new StoredRows(`${folder}/a.db`).corrupt({ partition: 9 }, 'one byte');
  const { problems } = await inspect(t, folder);
  t.regex(problems.join(), /^a: corrupt records: 50 \((?:%C3%A9%20%0A[^,]+, ){20}…\)$/);
});

test('inspect predicts a failed open if more stores are lost than replication can repair', async (t) => {
  const folder = copyOf(t, 'clean');
  const statuses = async () => {
    const { nodes } = await inspect(t, folder);
    return nodes.map(({ opening }) => opening.status);
  };
  fs.truncateSync(`${folder}/a.db`, 0);
  t.deepEqual(await statuses(), ['quarantined', 'opened', 'opened']);
  fs.rmSync(`${folder}/b.db`);
  t.deepEqual(await statuses(), ['refused', 'refused', 'opened']);
  fs.rmSync(`${folder}/marks/a.mark`);
  fs.rmSync(`${folder}/marks/b.mark`);
  t.deepEqual(await statuses(), ['quarantined', 'created', 'opened'], 'the loss is accepted');
});

test('without cluster.json the stores are inspected, and the missing file is reported', async (t) => {
  for (const [apply, problem] of [
    [(file: string) => fs.rmSync(file), 'cluster.json is missing'],
    [(file: string) => fs.writeFileSync(file, '{'), 'cluster.json is corrupt'],
  ] as const) {
    const folder = copyOf(t, 'clean');
    apply(`${folder}/cluster.json`);
    const report = await inspect(t, folder);
    t.like(report, { verdict: 'damaged', cluster: null });
    t.deepEqual(report.problems, [problem]);
    t.deepEqual(
      report.nodes.map(({ id, weight, opening }) => [id, weight, opening.status]),
      folderNodes.map((id) => [id, null, 'opened']),
    );
  }
});

test('a corrupt lock file affects neither inspect nor opening the directory', async (t) => {
  const folder = copyOf(t, 'clean');
  flipByte(`${folder}/ringlet.lock`, 0);
  t.like(await inspect(t, folder), { verdict: 'sound', isInUse: false, ownerPid: null });
  t.notThrows(() => openFolder(folder, folderNodes, 'full', []).directory.close());
});

test('inspect reports an undecodable record as corrupt even if its checksum is valid', async (t) => {
  const folder = path.join(temporaryFolder(t), 'data');
  const { directory, stores } = openFolder(folder);
  stores.get('a')!.put(partitionId(3), filledKey(0), bytesOf('nothing'));
  for (const store of stores.values()) store.close();
  directory.close();
  const { problems } = await inspect(t, folder);
  t.deepEqual(problems, ['a: corrupt records: 1 (carts/cart%3A0 in partition 3)']);
});

test('inspect lists quarantined files without reporting the directory as corrupt', async (t) => {
  const folder = copyOf(t, 'clean');
  flipByte(`${folder}/b.db`, 3);
  const { directory, stores } = openFolder(folder, folderNodes, 'full', ['b']);
  stores.get('b')!.notes.put(partitionId(0), keyOf('behind'), bytesOf('yes'));
  stores.get('b')!.commit();
  stores.get('b')!.discard();
  directory.close();
  const report = await inspect(t, folder);
  const [, b] = report.nodes;
  t.deepEqual(b!.setAside, [
    { name: 'b.db.corrupt-1', bytes: fs.statSync(`${folder}/b.db.corrupt-1`).size },
  ]);
  t.is(b!.opening.status, 'recovered');
  t.is(report.verdict, 'sound');
});

test('a store whose SQLite header makes it read-only is salvaged', async (t) => {
  const folder = copyOf(t, 'clean');
  // The version in the header by which SQLite decides whether it may write.
  flipByte(`${folder}/a.db`, 18);
  const { nodes } = await inspect(t, folder);
  t.is(nodes[0]!.opening.status, 'salvaged');
  t.is(openReally(folder, folderNodes)[0]!.status, 'salvaged');
});

test('inspect rejects a store in a newer format with RINGLET_FORMAT_NEWER', async (t) => {
  const folder = copyOf(t, 'clean');
  change(`${folder}/b.db`, 'PRAGMA user_version = 99');
  const error = await t.throwsAsync(inspectFolder(folder), { code: 'RINGLET_FORMAT_NEWER' });
  t.true(error!.message.includes(JSON.stringify(`${fs.realpathSync(folder)}/b.db`)));
});

test('an inspect report never contains stored values', async (t) => {
  const folder = copyOf(t, 'clean');
  flipText(`${folder}/a.db`, secretOf(3));
  t.notRegex(JSON.stringify(await inspect(t, folder)), /secret/);
});

const files = ['a.db', 'cluster.json', 'ringlet.lock', 'marks/a.mark'] as const;

testProp(
  'after a random byte flip, inspect predicts the result of opening and modifies no file',
  [
    fc.constantFrom('clean', 'killed'),
    fc.constantFrom(...files, 'a.db-wal', 'a.db-log1'),
    fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
  ],
  async (t, from, name, part) => {
    const folder = path.join(process.env.TMPDIR!, `flip-${++flipCount}`);
    fs.cpSync(made[from], folder, { recursive: true });
    const file = path.join(folder, name);
    if (fs.existsSync(file)) flipByte(file, Math.floor(part * fs.statSync(file).size));
    const before = snapshotOf(folder);
    let report: DirectoryReport | null = null;
    try {
      report = await inspectFolder(folder);
    } catch (error) {
      // A digit of a version number was changed.
      t.true(
        isRingletError(error, 'RINGLET_FORMAT_NEWER') || isRingletError(error, 'RINGLET_NODE_ID'),
        String(error),
      );
    }
    t.deepEqual(snapshotOf(folder), before);
    // Only these files decide whether any store is opened at all.
    const isOfDirectory = name === 'cluster.json' || name === 'ringlet.lock';
    const a = report?.nodes.find(({ id }) => id === 'a');
    if (report !== null && report.cluster !== null && a !== undefined && !isOfDirectory) {
      const [really] = openReally(folder, folderNodes);
      t.is(a.opening.status, really!.status);
      // In any case a store that is reported as complete has all its records.
      if (/^(opened|recovered)$/.test(a.opening.status)) t.true(really!.isWhole);
    }
    fs.rmSync(folder, { recursive: true });
  },
  { numRuns: 60 },
);

let flipCount = 0;

// --- Invalid directories -------------------------------------------------------------------------

test('inspect does not mistake unrelated files for a data directory', (t) => {
  const folder = temporaryFolder(t);
  t.is(surveyDirectory(folder), null);
  fs.writeFileSync(`${folder}/cluster.json`, '{"kind":"another"}');
  fs.writeFileSync(`${folder}/notes.txt`, 'a');
  fs.writeFileSync(`${folder}/cut.db`, 'a');
  fs.mkdirSync(`${folder}/folder.db`);
  change(`${folder}/other.db`, 'CREATE TABLE a (b)');
  t.is(surveyDirectory(folder), null);
});

test('inspect follows a symbolic link to a directory, and rejects a path that is not a directory', (t) => {
  const folder = copyOf(t, 'clean');
  const link = path.join(path.dirname(folder), 'link');
  fs.symlinkSync(folder, link);
  t.is(surveyDirectory(link)!.path, fs.realpathSync(folder));
  t.throws(() => surveyDirectory(`${folder}/a.db`), { code: 'RINGLET_DATADIR' });
  t.throws(() => surveyDirectory(`${folder}/nowhere`), { code: 'RINGLET_DATADIR' });
  t.throws(() => surveyDirectory(''), { code: 'RINGLET_DATADIR_NAME' });
  t.false(fs.existsSync(`${folder}/nowhere`), 'no directory is created');
});

test('inspect rejects symbolic links inside a data directory', (t) => {
  const folder = copyOf(t, 'clean');
  for (const name of files) {
    const file = path.join(folder, name);
    fs.renameSync(file, `${folder}/moved`);
    fs.symlinkSync(`${folder}/moved`, file);
    t.throws(() => surveyDirectory(folder), { code: 'RINGLET_DATADIR_LINK' }, name);
    fs.rmSync(file);
    fs.renameSync(`${folder}/moved`, file);
  }
});

test('inspect reports an unreadable file as a permission error, not as corruption', async (t) => {
  const folder = copyOf(t, 'clean');
  fs.chmodSync(`${folder}/a.db`, 0o000);
  fs.chmodSync(`${folder}/b.db`, 0o400);
  if (isRoot) t.is((await inspect(t, folder)).verdict, 'sound');
  else await t.throwsAsync(inspectFolder(folder), { message: /EACCES/ });
});

test('inspect works on a read-only directory', async (t) => {
  const folder = copyOf(t, 'killed');
  for (const file of fs.readdirSync(folder)) {
    if (fs.statSync(`${folder}/${file}`).isFile()) fs.chmodSync(`${folder}/${file}`, 0o400);
  }
  fs.chmodSync(folder, 0o500);
  t.teardown(() => fs.chmodSync(folder, 0o700));
  t.is((await inspect(t, folder)).verdict, 'sound');
});

// --- Copies --------------------------------------------------------------------------------------------

/** Repeatedly resets the WAL during the work, as checkpoints do. Each reset changes its header. */
async function renewLogWhile<T>(log: string, countMax: number, work: Promise<T>): Promise<T> {
  let [isDone, count] = [false, 0];
  const ended = work.finally(() => {
    isDone = true;
  });
  while (!isDone) {
    if (count < countMax) fs.writeFileSync(log, `${++count}`.padStart(32, '0'));
    await setImmediate();
  }
  return ended;
}

/** So large that copying it takes several turns of the event loop. */
const BIG_BYTES = 16 * 1024 * 1024;

test('inspect retries copying a store that changes concurrently, a limited number of times', async (t) => {
  const folder = temporaryFolder(t);
  const source = path.join(folder, 'a.db');
  fs.writeFileSync(source, Buffer.alloc(BIG_BYTES));
  const target = fs.mkdtempSync(path.join(folder, 'target-'));
  const copyWhile = (countMax: number) => {
    const copy = copyStore(
      { storePath: source, markPath: `${folder}/a.mark` },
      { storePath: `${target}/a.db`, markPath: `${target}/a.mark` },
      signal,
    );
    return renewLogWhile(`${source}-wal`, countMax, copy);
  };
  const fileBytes = BIG_BYTES;
  t.like(await copyWhile(0), { isConsistent: true, fileBytes, logBytes: null, mark: null });
  t.like(await copyWhile(1), { isConsistent: true, fileBytes, logBytes: 32 });
  t.like(await copyWhile(Number.POSITIVE_INFINITY), { isConsistent: false });
});

test('inspect does not report corruption if it could not take a consistent copy', async (t) => {
  const folder = copyOf(t, 'clean');
  new StoredRows(`${folder}/a.db`).insertUnlisted('notes', 9, '\0', BIG_BYTES);
  const survey = surveyDirectory(folder)!;
  const [a] = survey.nodes;
  t.is((await inspectNode(survey, a!, signal)).problems.length, 1);
  const inspected = inspectNode(survey, a!, signal);
  const report = await renewLogWhile(`${folder}/a.db-wal`, Number.POSITIVE_INFINITY, inspected);
  t.like(report, { isWhole: false });
  t.deepEqual(report.problems, []);
});

test('inspect stops and removes its temporary copy when it is interrupted', async (t) => {
  const folder = copyOf(t, 'clean');
  const survey = surveyDirectory(folder)!;
  const reason = new Error('interrupted');
  await t.throwsAsync(inspectNode(survey, survey.nodes[0]!, AbortSignal.abort(reason)), {
    is: reason,
  });
});

/** Returns the number of a store's records, or `null` if the store finds that its file is corrupt. */
function countRecords(store: PartitionStore): number | null {
  const partitions = Array.from({ length: FILLED_PARTITIONS }, (_, index) => partitionId(index));
  try {
    return partitions.flatMap((partition) => store.entries(partition, null, 100)).length;
  } catch (error) {
    if (!isRingletError(error, 'RINGLET_STORE_FAILED')) throw error;
    return null;
  }
}
