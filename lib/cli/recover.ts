/**
 * `ringlet recover`: reports which nodes have lost their files and which records are lost. After the
 * user confirms, it gives up those records and rebuilds the nodes from the remaining replicas.
 */
import path from 'node:path';
import { createInterface } from 'node:readline/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type AcceptedLoss,
  acceptLosses,
  acceptLostRecords,
  beginRecovery,
  checkMounted,
  type DirectorySurvey,
  directoryOfNode,
  findLosses,
  findLostRecords,
  isForeign,
  isPartlyDamaged,
  isWritable,
  probeCluster,
  removeRecoveryFile,
  surveyDirectory,
  tornCopyProblems,
  unfinishedRecoveryOf,
  withFurtherLosses,
} from '../../workers/internal.ts';
import { asSentence, quote } from '../core/errors.ts';
import type { Cluster, FolderReport } from '../index.ts';
import { queueOfMap } from '../jobs/find-queues.ts';
import { inspectNodes, surveyDataDirectory } from '../terminal/data-directory-survey.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { checkLocalPath } from '../terminal/local-paths.ts';
import type { Output } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';
import { type Diagnosis, sayOutcome, sayPreview } from './recover-report.ts';

/** The options of `ringlet recover`, as parsed by Commander. */
export interface RecoverArguments {
  /** The new directories of nodes, each in the form `NODE=PATH`. */
  readonly folder: readonly string[];
  readonly yes?: boolean;
  readonly json?: boolean;
}

/**
 * The time limit for the nodes to confirm, after a repair, that redundancy is restored. They
 * normally need a few seconds.
 */
const SETTLE_MS_MAX = 30_000;
const SETTLE_POLL_MS = 100;

export async function recover(
  folder: string,
  given: RecoverArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { output, signal } = terminal;
  await probeCluster([folder]);
  const survey = surveyWithSpare(folder);
  const { cluster } = survey;
  if (cluster === null) {
    throw new InputError(
      `${asSentence(`Cannot recover from ${quote(folder)}: ${survey.problems[0]}`)} Pass another data directory of the cluster, or restore cluster.json from a backup.`,
    );
  }
  if (survey.isInUse)
    throw new InputError(
      `The data directory ${quote(folder)} is in use. Stop the application before you recover it.`,
    );
  const moves = parseMoves(given.folder, survey);
  checkDisks(survey, moves);
  const diagnosis = await diagnose(survey, signal);
  const { losses, damaged, torn, isUnfinished } = diagnosis;
  const finish = ({ isUnbounded, ...loss }: AcceptedLoss, isRecovered: boolean) => {
    const mayMissWrites = isUnbounded || loss.lostRecords.length > 0;
    output.result({ ...losses, mayMissWrites, damaged, ...loss, isRecovered });
    return isRecovered ? ExitStatus.Ok : ExitStatus.Failed;
  };
  const isIntact = losses.lost.length + damaged.length + torn.length + survey.problems.length === 0;
  if (isIntact && !isUnfinished && moves.size === 0 && !hasMoved(cluster.members, survey.folders)) {
    output.say('Nothing is lost, so there is nothing to recover.');
    return finish(diagnosis.loss, true);
  }
  sayPreview(diagnosis, moves, output);
  if (given.yes !== true && !(await ask(terminal))) {
    output.remark(
      'Nothing was changed. To recover as shown above, run the command again with --yes.',
    );
    return finish(diagnosis.loss, false);
  }
  const { loss, isRecovered } = await runRecovery(diagnosis, moves, {
    ...terminal,
    reportsStores: true,
  });
  sayOutcome(diagnosis, loss, isRecovered, output);
  return finish(loss, isRecovered);
}

async function diagnose(survey: DirectorySurvey, signal: AbortSignal): Promise<Diagnosis> {
  const nodes = await inspectNodes(survey, signal);
  const losses = findLosses(survey.cluster!, nodes);
  const damaged = nodes
    .filter((node) => losses.left.includes(node.id) && isPartlyDamaged(node))
    .map(({ id, problems }) => ({ id, problem: problems.join('; ') }));
  const torn = tornCopyProblems(survey);
  const earlier = unfinishedRecoveryOf(survey);
  const found = await findLostRecords(survey, nodes, queueOfMap, signal);
  const loss = {
    isUnbounded: losses.mayMissWrites || torn.length > 0 || earlier?.isUnbounded === true,
    sinceMs: (earlier?.isUnbounded === true ? earlier : losses).sinceMs,
    lostShare: Math.max(losses.lostShare, earlier?.lostShare ?? 0),
    lostRecords: withFurtherLosses(earlier?.lostRecords ?? [], found),
  };
  return { survey, nodes, losses, damaged, torn, loss, isUnfinished: earlier !== null };
}

async function runRecovery(
  { survey, nodes, losses, loss: previewed }: Diagnosis,
  moves: ReadonlyMap<string, string>,
  terminal: Terminal,
): Promise<{ loss: AcceptedLoss; isRecovered: boolean }> {
  const { output, signal } = terminal;
  const cluster = survey.cluster!;
  const idsOf = (some: readonly { readonly id: string }[]) => some.map(({ id }) => id);
  const corrupt = idsOf(nodes.filter(isPartlyDamaged));
  await acceptLosses(survey.path, {
    cluster,
    lost: idsOf(losses.lost),
    foreign: idsOf(nodes.filter(isForeign)),
    moves,
    beforeReset: (directory) => beginRecovery(directory, previewed, corrupt),
  });
  const options = { dataDir: survey.path, create: false };
  let loss = previewed;
  if (loss.isUnbounded || loss.lostRecords.length > 0 || corrupt.length > 0) {
    // The nodes first salvage their files and repair what they can. Only the rest is given up.
    const areAllUp = await withCluster(options, terminal, async (opened) => {
      await repair(opened, signal);
      explainDownNodes(opened, output);
      return opened.nodeIds.every((id) => opened.node(id).isUp);
    });
    if (!areAllUp) return { loss, isRecovered: false };
    loss = await acceptLostRecords(survey.path, cluster, loss, queueOfMap, signal);
  }
  const isRecovered = await withCluster(options, terminal, async (opened) => {
    warnOfSharedDisks(opened, output);
    const isComplete = await rebuildReplicas(opened, signal);
    if (!isComplete) explainDownNodes(opened, output);
    const { folders } = await opened.disks();
    if (isComplete) removeRecoveryFile([survey.path, ...folders.map((folder) => folder.path)]);
    return isComplete;
  });
  return { loss, isRecovered };
}

function surveyWithSpare(folder: string): DirectorySurvey {
  return surveyDirectory(folder, true) ?? surveyDataDirectory(folder);
}

function parseMoves(texts: readonly string[], { nodes }: DirectorySurvey): Map<string, string> {
  const moves = texts.map((text): [string, string] => {
    const [, id = '', folder = ''] = /^([^=]+)=(.+)$/s.exec(text) ?? [];
    checkLocalPath(folder);
    if (nodes.some((node) => node.id === id)) return [id, path.resolve(folder)];
    const ids = nodes.map((node) => node.id).join(', ');
    throw new InputError(
      `Invalid --folder: got ${quote(text)}, expected NODE=PATH, where NODE is one of ${ids}.`,
    );
  });
  return new Map(moves);
}

/**
 * Throws if the recovery would leave a node on a disk that is unmounted, unresponsive, failing or
 * read-only. The node's files may still be intact, and the node cannot be rebuilt on such a disk.
 */
function checkDisks({ folders }: DirectorySurvey, moves: ReadonlyMap<string, string>): void {
  for (const folder of folders) {
    const { path, nodes, trouble } = folder;
    const staying = nodes.find((id) => !moves.has(id));
    if (staying === undefined) continue;
    const move = `Add --folder ${staying}=PATH to move it to another directory.`;
    if (trouble?.status === 'missing' || trouble?.status === 'foreign') {
      checkMounted(folder);
    } else if (trouble !== null) {
      throw new InputError(
        `Node ${staying} cannot stay in ${quote(path)}. ${asSentence(trouble.detail)} ${move}`,
      );
    } else if (!isWritable(path)) {
      throw new InputError(
        `${quote(path)} is not writable, so node ${staying} cannot stay there. ${move}`,
      );
    }
  }
}

/**
 * True if a node has moved to another disk and the ring does not reflect that yet. In a cluster
 * with several data directories, a node's rack identifies its disk.
 */
function hasMoved(
  members: readonly { readonly id: string; readonly rack: string | null }[],
  folders: readonly Pick<FolderReport, 'nodes' | 'disk'>[],
): boolean {
  const diskOf = (id: string) => directoryOfNode(folders, id)?.disk;
  return folders.length > 1 && members.some(({ id, rack }) => rack !== diskOf(id));
}

/**
 * Asks the user for confirmation. Returns false without asking if stdin is not a terminal or
 * `--json` is set.
 */
async function ask({ output, signal }: Terminal): Promise<boolean> {
  if (process.stdin.isTTY !== true || output.isJson) return false;
  const lines = createInterface({ input: process.stdin, output: process.stdout });
  const answer = await lines
    .question('Type "yes" to recover the cluster as shown above: ', { signal })
    .catch(() => '');
  lines.close();
  return answer.trim().toLowerCase() === 'yes';
}

function warnOfSharedDisks({ events }: Cluster, output: Output): void {
  for (const event of events.recent) {
    if (event.type !== 'folder' || event.status !== 'shared') continue;
    output.remark(asSentence(`Warning: ${quote(event.folder)}: ${event.detail}`));
  }
}

function explainDownNodes(cluster: Cluster, output: Output): void {
  for (const id of cluster.nodeIds.filter((id) => !cluster.node(id).isUp)) {
    const last = cluster.events.recent.findLast(({ type, node }) => type === 'down' && node === id);
    if (last?.type === 'down') output.remark(asSentence(`Node ${id} is down: ${last.reason}`));
  }
}

/**
 * Rebuilds the lost replicas by running a repair.
 * @returns true if every node now has all of its replicas that survived elsewhere
 */
async function rebuildReplicas(cluster: Cluster, signal: AbortSignal): Promise<boolean> {
  // Committing an empty ring plan assigns moved nodes to the racks of their new disks.
  const { folders } = await cluster.disks();
  if (hasMoved(cluster.ring().members, folders)) await cluster.plan().commit();
  await cluster.transition()?.done;
  const isComplete = await repair(cluster, signal);
  const endMs = performance.now() + SETTLE_MS_MAX;
  while (isComplete && (await cluster.disks()).sinceMs !== null && performance.now() < endMs) {
    await sleep(SETTLE_POLL_MS, null, { signal });
  }
  return isComplete;
}

/** Runs a repair with a progress bar, and returns true if it is complete. */
async function repair(cluster: Cluster, signal: AbortSignal): Promise<boolean> {
  let doneCount = 0;
  using _progress = showProgress('repair', cluster.config.partitions, () => doneCount);
  const { isComplete } = await cluster.repair({
    signal,
    onProgress: (progress) => {
      doneCount = progress.doneCount;
    },
  });
  return isComplete;
}
