/**
 * `ringlet inspect`: reports the contents of a data directory and checks it for corruption. The
 * command is read-only, so the directory may be in use.
 */
import {
  combineReports,
  type DirectoryReport,
  type DirectorySurvey,
  describeFailedIndex,
  type FailedIndexReport,
  failedIndexesIn,
  findLosses,
  findLostRecords,
  isPartlyDamaged,
  type LostRecords,
  listVoidedFiles,
  type NodeReport,
  pendingChanges,
  probeCluster,
  spaceNames,
  unfinishedRecoveryOf,
  type VoidedFile,
} from '../../workers/internal.ts';
import { systemCodeOf } from '../../workers/system/system-errors.ts';
import { describeVoided } from '../cluster/internal.ts';
import { isRingletError, quote } from '../core/errors.ts';
import { queueOfMap } from '../jobs/find-queues.ts';
import { inspectNodes, surveyDataDirectory } from '../terminal/data-directory-survey.ts';
import { ExitStatus, inputErrorOf } from '../terminal/exit.ts';
import { formatCount, formatTable, type Output, plural } from '../terminal/output.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { lostRecordLines, unboundedLossLine } from './lost-records.ts';

interface InspectReport extends DirectoryReport {
  readonly lostRecords: readonly LostRecords[];
  readonly failedIndexes: readonly FailedIndexReport[];
  readonly voidedFiles: readonly VoidedFile[];
}

/** The options of `ringlet inspect`, as parsed by Commander. */
export interface InspectArguments {
  readonly json?: boolean;
}

export async function inspect(
  directory: string,
  _given: InspectArguments,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  const report = await asInput(directory, () => inspectDirectory(directory, signal));
  sayReport(report, output);
  output.result(report);
  return report.verdict === 'sound' ? ExitStatus.Ok : ExitStatus.Failed;
}

async function inspectDirectory(directory: string, signal: AbortSignal): Promise<InspectReport> {
  await probeCluster([directory]);
  const survey = surveyDataDirectory(directory);
  const nodes = await inspectNodes(survey, signal);
  const lostRecords = await findLostRecords(survey, nodes, queueOfMap, signal);
  const failedIndexes = failedIndexesIn(nodes.flatMap(({ content }) => content?.indexStates ?? []));
  const others = survey.folders.filter(({ trouble }) => trouble === null).map(({ path }) => path);
  const voidedFiles = await listVoidedFiles([survey.path, ...others]);
  return { ...combineReports(survey, nodes), lostRecords, failedIndexes, voidedFiles };
}

/**
 * Runs `work`, and converts errors from reading or copying files into input errors, because they
 * are no evidence of corruption.
 */
async function asInput<T>(directory: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const isSystemError = error instanceof Error && 'syscall' in error;
    if (!isSystemError && !isRingletError(error, 'RINGLET_STORE_FAILED')) throw error;
    const what = ['ENOSPC', 'EDQUOT'].includes(systemCodeOf(error))
      ? `Cannot copy the files of ${quote(directory)} to the system's temporary directory`
      : `Cannot inspect ${quote(directory)}`;
    const advice =
      "Check that its files are readable, and that the system's temporary directory is writable.";
    throw inputErrorOf(what, error, advice);
  }
}

/** The maximum number of nodes in the tables. The problems of all nodes are listed below them. */
const NODES_LISTED = 20;

function listedNodes(nodes: readonly NodeReport[]): readonly NodeReport[] {
  if (nodes.length <= NODES_LISTED) return nodes;
  const rankOf = ({ problems }: NodeReport): number => (problems.length > 0 ? 0 : 1);
  return nodes.toSorted((one, other) => rankOf(one) - rankOf(other)).slice(0, NODES_LISTED);
}

function sayReport(report: InspectReport, output: Output): void {
  sayDirectory(report, output);
  output.say();
  const listed = { ...report, nodes: listedNodes(report.nodes) };
  for (const line of formatTable(fileRows(listed))) output.say(line);
  output.say();
  for (const line of formatTable(contentRows(listed))) output.say(line);
  if (listed.nodes.length < report.nodes.length) {
    output.say(
      `The tables show ${listed.nodes.length} of ${plural(report.nodes.length, 'node')}, and those with problems come first. Use --json to see all nodes.`,
    );
  }
  output.say();
  const names = contentLines(report);
  for (const line of names) output.say(line);
  if (names.length > 0) output.say();
  for (const { name, bytes } of report.nodes.flatMap(({ setAside }) => setAside)) {
    output.say(`The file ${name} (${formatSize(bytes)}) was set aside and is no longer used.`);
  }
  for (const { id } of report.nodes.filter(({ isWhole }) => !isWhole)) {
    output.say(`Node ${id} changed while its files were copied, so its numbers are approximate.`);
  }
  for (const { path, count } of report.voidedFiles) output.say(describeVoided(path, count));
  for (const failed of report.failedIndexes) output.say(describeFailedIndex(failed));
  for (const problem of report.problems) output.say(problem);
  for (const line of lostRecordLines(report.lostRecords)) output.say(line);
  const { cluster, nodes, isInUse } = report;
  const isUnbounded = cluster !== null && !isInUse && findLosses(cluster, nodes).mayMissWrites;
  if (isUnbounded) output.say(unboundedLossLine(nodes));
  if (isUnbounded || report.lostRecords.length > 0)
    output.say('Restore a backup, or accept this loss with `ringlet recover`.');
  else if (isRepairable(report))
    output.say('No writes are lost. Run `ringlet recover` to repair the corruption.');
  output.say(
    report.verdict === 'sound'
      ? 'The data directory is intact.'
      : 'The data directory has corrupt or missing data. See node_modules/ringlet/docs/troubleshooting.md.',
  );
}

/**
 * True if corruption is the only problem of a directory without lost records. The search for lost
 * records is conclusive only if the directory is not in use.
 */
function isRepairable(report: InspectReport): boolean {
  const { cluster, nodes, isInUse } = report;
  if (cluster === null || isInUse || !nodes.some(isPartlyDamaged)) return false;
  if (unfinishedRecoveryOf(report) !== null) return false;
  return findLosses(cluster, nodes).left.length === nodes.length;
}

/** The maximum number of buckets, and of maps, that the report lists. The rest are only counted. */
const NAMES_LISTED = 20;

/** Returns one report line for each bucket and each map, with its size summed over all nodes. */
function contentLines({ nodes, cluster }: DirectoryReport): string[] {
  const contents = nodes.flatMap(({ content }) => content ?? []);
  const replicaCount = Math.min(cluster?.replicationFactor ?? 1, nodes.length);
  // `n` estimates how many replicas of each key were counted. It is the replication factor, scaled
  // down by the fraction of the nodes that could not be read.
  const n = Math.max(1, (replicaCount * contents.length) / nodes.length);
  const buckets = contents.flatMap((content) => content.buckets);
  const maps = contents.flatMap((content) => content.maps);
  const openCount = contents.reduce((sum, { transactionCount }) => sum + transactionCount, 0);
  // Without `cluster.json`, the replication factor is unknown, and so is the number of keys.
  const sizeOf = (replicas: number, keys: string) =>
    cluster === null ? plural(replicas, 'replica') : `${keys} (${plural(replicas, 'replica')})`;
  const open =
    cluster === null ? plural(openCount, 'replica') : `about ${Math.ceil(openCount / n)}`;
  return [
    ...nameLines(
      'bucket',
      buckets.map(({ bucket, count }) => [bucket, count]),
      // The key count is only an estimate, because a bucket can have its own replication factor.
      (replicas) => sizeOf(replicas, `about ${plural(Math.ceil(replicas / n), 'key')}`),
    ),
    ...nameLines(
      'map',
      maps.map(({ map, count }) => [map, count]),
      (replicas) =>
        sizeOf(
          replicas,
          `${replicas % n === 0 ? '' : 'about '}${plural(Math.ceil(replicas / n), 'item')}`,
        ),
    ),
    ...(openCount === 0 ? [] : [`recent commits that these counts may omit: ${open}`]),
  ];
}

/**
 * Sums the replica counts by name, and returns one line for each name.
 * @param describe Converts a number of replicas to the size that the line reports.
 */
function nameLines(
  kind: string,
  counts: readonly [name: string, count: number][],
  describe: (replicaCount: number) => string,
): string[] {
  const replicas = new Map<string, number>();
  for (const [name, count] of counts) replicas.set(name, (replicas.get(name) ?? 0) + count);
  const lines = [...replicas].map(
    ([name, count]) => `${kind.padEnd(9)}${quote(name)}, ${describe(count)}`,
  );
  const moreCount = lines.length - NAMES_LISTED;
  return moreCount <= 0
    ? lines
    : [...lines.slice(0, NAMES_LISTED), `and ${moreCount} more ${kind}s`];
}

function sayDirectory(survey: DirectorySurvey, output: Output): void {
  const { path, cluster } = survey;
  output.say(`path     ${quote(path)}`);
  if (cluster !== null) {
    const { clusterId, format, partitions, replicationFactor, seed } = cluster;
    output.say(`cluster  ${clusterId}, format ${format}`);
    output.say(`ring     ${plural(partitions, 'partition')}, N=${replicationFactor}, seed ${seed}`);
    for (const { path, disk, nodes, trouble } of survey.folders) {
      const state = trouble === null ? '' : `, ${trouble.status}`;
      output.say(`${disk.padEnd(8)} ${quote(path)}: ${nodes.join(', ') || 'no nodes'}${state}`);
    }
    for (const { type, node } of pendingChanges(cluster))
      output.say(`pending  ${type} ${node ?? ''}`.trimEnd());
  }
  output.say(`in use   ${describeUse(survey)}`);
}

function describeUse({ isInUse, ownerPid }: DirectorySurvey): string {
  if (!isInUse) return 'no';
  const owner = ownerPid === null ? 'a process in another container' : `process ${ownerPid}`;
  return `by ${owner}, so the numbers may be slightly out of date`;
}

function fileRows({ nodes, isInUse }: DirectoryReport): string[][] {
  const head = ['node', 'weight', 'file', 'log', 'state', 'OS rebooted', 'durability'];
  const rows = nodes.map((node) => [
    node.id,
    node.weight === null ? '-' : String(node.weight),
    formatSize(node.fileBytes),
    formatSize(node.logBytes),
    stateOf(node, isInUse),
    node.session === null || node.session.isBackup ? '-' : node.session.isSameBoot ? 'no' : 'yes',
    node.session?.durability ?? '-',
    String(node.session?.incarnation ?? '-'),
    formatNumber(node.session?.commitNumber),
    formatNumber(node.mark?.seq),
  ]);
  return [[...head, 'incarnation', 'last commit', 'expected'], ...rows];
}

/**
 * Returns a node's state for the report. The files of an open store look like those left by a
 * crash, so only the directory lock distinguishes the two cases.
 */
function stateOf({ opening, isWhole }: NodeReport, isDirectoryInUse: boolean): string {
  const isInUse = isDirectoryInUse && opening.status === 'recovered';
  return isInUse || !isWhole ? 'in use' : stateNames[opening.status];
}

const stateNames: Readonly<Record<NodeReport['opening']['status'], string>> = {
  created: 'not created',
  opened: 'closed',
  recovered: 'not closed',
  suspect: 'suspect',
  'rolled-back': 'rolled back',
  salvaged: 'corrupt',
  quarantined: 'corrupt',
  refused: 'rejected',
};

function contentRows({ nodes }: DirectoryReport): string[][] {
  const rows = nodes.map(({ id, content }) => [
    id,
    ...spaceNames.map((space) => formatNumber(content?.spaces[space].count)),
    formatSize(content?.spaces.records.bytes ?? null),
    formatNumber(content?.partitionCount),
    formatNumber(content?.tombstoneCount),
    formatNumber(content?.expiredCount),
    formatNumber(content?.siblingCountMax),
    formatNumber(content?.journal.rowCount),
    formatNumber(damagedCountOf(content)),
  ]);
  const records = ['size', 'partitions', 'tombstones', 'expired', 'max siblings'];
  return [['node', ...spaceNames, ...records, 'journal rows', 'corrupt'], ...rows];
}

function damagedCountOf(content: NodeReport['content']): number | undefined {
  if (content === null) return undefined;
  const counts = spaceNames.map((space) => content.spaces[space].damagedCount);
  return counts.reduce((sum, count) => sum + count, content.journal.damagedCount);
}

function formatNumber(value: number | undefined): string {
  return value === undefined ? '-' : formatCount(value);
}

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const;

/** Formats a size in binary units with at most one decimal place. `null` is formatted as `-`. */
export function formatSize(bytes: number | null): string {
  if (bytes === null) return '-';
  let [value, unit] = [bytes, 0];
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`;
}
