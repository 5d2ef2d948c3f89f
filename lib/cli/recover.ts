/**
 * `ringlet recover`: reports which nodes have lost their files and which writes may be missing.
 * After the user confirms, it opens the cluster and rebuilds the lost nodes from the remaining
 * replicas.
 */
import path from 'node:path';
import { createInterface } from 'node:readline/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  acceptLosses,
  checkMounted,
  type DirectorySurvey,
  directoryOfNode,
  FOREIGN_DETAIL_PREFIX,
  findLosses,
  isWritable,
  type Losses,
  probeCluster,
  surveyDirectory,
} from '../../workers/internal.ts';
import { asSentence, quote } from '../core/errors.ts';
import type { Cluster, FolderReport } from '../index.ts';
import { inspectNodes, surveyDataDirectory } from '../terminal/data-directory-survey.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { checkLocalPath } from '../terminal/local-paths.ts';
import type { Output } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';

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
  const nodes = await inspectNodes(survey, signal);
  const losses = findLosses(cluster, nodes);
  const isWhole = losses.lost.length === 0 && survey.problems.length === 0;
  if (isWhole && moves.size === 0 && !hasMoved(cluster.members, survey.folders)) {
    output.say('Nothing is lost, so there is nothing to recover.');
    output.result({ ...losses, isRecovered: true });
    return ExitStatus.Ok;
  }
  sayLosses(survey, losses, moves, output);
  if (given.yes !== true && !(await ask(terminal))) {
    output.remark(
      'Nothing was changed. To recover as shown above, run the command again with --yes.',
    );
    output.result({ ...losses, isRecovered: false });
    return ExitStatus.Failed;
  }
  const lost = losses.lost.map(({ id }) => id);
  const foreign = nodes.filter(({ opening }) => opening.detail.startsWith(FOREIGN_DETAIL_PREFIX));
  await acceptLosses(survey.path, { cluster, lost, foreign: foreign.map(({ id }) => id), moves });
  const options = { dataDir: survey.path, create: false };
  const isRecovered = await withCluster(options, terminal, async (opened) => {
    warnOfSharedDisks(opened, output);
    const isComplete = await rebuildReplicas(opened, signal);
    if (!isComplete) explainDownNodes(opened, output);
    return isComplete;
  });
  output.say(
    isRecovered
      ? 'The cluster is recovered.'
      : 'The cluster opens, but some replicas could not be rebuilt. Run `ringlet inspect` to find the affected nodes.',
  );
  output.result({ ...losses, isRecovered });
  return isRecovered ? ExitStatus.Ok : ExitStatus.Failed;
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

function sayLosses(
  { cluster, folders, problems }: DirectorySurvey,
  losses: Losses,
  moves: ReadonlyMap<string, string>,
  output: Output,
): void {
  const say = (label: string, text: string) => output.say(label.padEnd(9) + text);
  say('intact', losses.left.map((id) => `node ${id}`).join(', ') || 'no nodes');
  for (const { id, problem } of losses.lost) say('lost', `node ${id}: ${problem}`);
  for (const problem of problems) say('lost', `${problem} (its spare copy will be used)`);
  const troubled = folders.filter(({ trouble }) => trouble !== null);
  const missing = describeMissing(losses);
  // The application may have kept writing to the lost directories while the surviving ones were
  // offline. The surviving directories have no record of such writes, so the report mentions the
  // possibility.
  const alone = `only writes after ${timeOf(cluster!.savedMs)} that reached none of the remaining directories`;
  const isOpen = troubled.length > 0 && !losses.mayMissWrites;
  say('missing', isOpen ? alone : missing);
  for (const { path, nodes } of troubled) {
    const staying = nodes.filter((id) => !moves.has(id)).join(', ');
    if (staying === '') continue;
    say(
      'plan',
      `create an empty ${quote(path)} for ${staying} (mount its disk before you continue)`,
    );
  }
  for (const [id, folder] of moves) say('plan', `move node ${id} to ${quote(folder)}`);
  if (losses.lost.length > 0) say('plan', 'rebuild the lost nodes from the remaining replicas');
}

function describeMissing({ mayMissWrites, sinceMs, lostShare }: Losses): string {
  if (!mayMissWrites) return 'no writes';
  if (sinceMs !== null) return `possibly the writes since ${timeOf(sinceMs)}`;
  const share = `${Math.ceil(100 * lostShare)}% of the keys, which had no other replica`;
  const latest = 'possibly the latest writes, and writes that had not reached the intact nodes';
  return lostShare === 0 ? latest : `${share}; restoring a backup may recover more`;
}

function timeOf(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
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
  let doneCount = 0;
  using _progress = showProgress('repair', cluster.config.partitions, () => doneCount);
  const { isComplete } = await cluster.repair({
    signal,
    onProgress: (progress) => {
      doneCount = progress.doneCount;
    },
  });
  const endMs = performance.now() + SETTLE_MS_MAX;
  while (isComplete && (await cluster.disks()).sinceMs !== null && performance.now() < endMs) {
    await sleep(SETTLE_POLL_MS, null, { signal });
  }
  return isComplete;
}
