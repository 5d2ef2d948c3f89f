/** The text that `ringlet recover` prints before it asks for confirmation, and when it has finished. */
import {
  type AcceptedLoss,
  type DirectorySurvey,
  isForeign,
  type Losses,
  mayHaveCommits,
  type NodeReport,
} from '../../workers/internal.ts';
import { shortList } from '../core/base/short-list.ts';
import { quote } from '../core/errors.ts';
import type { Output } from '../terminal/output.ts';
import {
  LATEST_COMMITS,
  lostRecordLines,
  summarizeLostRecords,
  unboundedLossLine,
} from './lost-records.ts';

export interface Diagnosis {
  readonly survey: DirectorySurvey;
  /** The problem of a directory that is a torn copy of a backup. */
  readonly torn: readonly string[];
  readonly nodes: readonly NodeReport[];
  readonly losses: Losses;
  /** The nodes that have lost only some of their records. */
  readonly damaged: Losses['lost'];
  /** The loss that the user is asked to accept. */
  readonly loss: AcceptedLoss;
  /** True if an earlier recovery was interrupted. */
  readonly isUnfinished: boolean;
}

export function sayPreview(
  diagnosis: Diagnosis,
  moves: ReadonlyMap<string, string>,
  output: Output,
): void {
  const { survey, losses, damaged, loss } = diagnosis;
  const say = (label: string, text: string) => output.say(label.padEnd(9) + text);
  const intact = losses.left.filter((id) => !damaged.some((node) => node.id === id));
  say('intact', shortList(intact.map((id) => `node ${id}`)) || 'no nodes');
  for (const { id, problem } of damaged) say('damaged', `node ${id}: ${problem}`);
  for (const { id, problem } of losses.lost) say('lost', `node ${id}: ${problem}`);
  for (const problem of survey.problems) say('lost', `${problem} (its spare copy will be used)`);
  for (const problem of diagnosis.torn)
    say('damaged', `${problem}, so it may have parts of transactions`);
  for (const line of lostRecordLines(loss.lostRecords)) output.say(line);
  if (loss.isUnbounded) output.say(unboundedLossLine(diagnosis.nodes));
  say('missing', describeMissing(diagnosis, loss) ?? 'no writes');
  if (diagnosis.isUnfinished) say('plan', 'finish the recovery that was interrupted');
  for (const { path, nodes, trouble } of survey.folders) {
    const staying = nodes.filter((id) => !moves.has(id)).join(', ');
    if (trouble === null || staying === '') continue;
    say(
      'plan',
      `create an empty ${quote(path)} for ${staying} (mount its disk before you continue)`,
    );
  }
  for (const [id, folder] of moves) say('plan', `move node ${id} to ${quote(folder)}`);
  if (damaged.length > 0) say('plan', 'repair the damaged nodes, and keep every intact record');
  if (losses.lost.length > 0) say('plan', 'rebuild the lost nodes from the remaining replicas');
  if (loss.lostRecords.length > 0)
    say('plan', 'give each lost key its newest surviving value, or delete it if there is none');
  if (loss.isUnbounded || loss.lostRecords.some(mayHaveCommits))
    say('plan', 'reset all indexes, which the application then rebuilds');
}

/** @param loss The loss of the preview, followed by any records that were found lost later. */
export function sayOutcome(
  diagnosis: Diagnosis,
  loss: AcceptedLoss,
  isRecovered: boolean,
  output: Output,
): void {
  const further = loss.lostRecords.slice(diagnosis.loss.lostRecords.length);
  for (const line of lostRecordLines(further)) output.say(line);
  const missing = describeMissing(diagnosis, loss);
  const outcome = isRecovered
    ? `The cluster is recovered. ${missing === null ? 'No writes were lost' : `Lost: ${missing}`}.`
    : 'The cluster opens, but some replicas could not be rebuilt. Run `ringlet inspect` to find the affected nodes, then run this command again.';
  output.say(outcome);
}

/** Describes the writes that may be missing, or returns `null` if there are none. */
function describeMissing(
  { survey, nodes, isUnfinished }: Diagnosis,
  loss: AcceptedLoss,
): string | null {
  const parts = loss.lostRecords.length === 0 ? [] : [summarizeLostRecords(loss.lostRecords)];
  if (loss.isUnbounded) {
    const areAllReadable =
      !isUnfinished && nodes.every((node) => node.content !== null && !isForeign(node));
    parts.push(describeNodeLoss(loss, areAllReadable));
  } else if (survey.folders.some(({ trouble }) => trouble !== null)) {
    // The application may have kept writing to the lost directories while the surviving ones were
    // offline. The surviving directories have no record of such writes.
    const writes = `writes after ${timeOf(survey.cluster!.savedMs)} that reached none of the remaining directories`;
    parts.push(`${parts.length === 0 ? 'only' : 'any'} ${writes}`);
  }
  return parts.join('; ') || null;
}

function describeNodeLoss({ sinceMs, lostShare }: AcceptedLoss, areAllReadable: boolean): string {
  if (sinceMs !== null) return `possibly the writes since ${timeOf(sinceMs)}`;
  if (areAllReadable) return 'possibly writes in the missing commits, unless another node has them';
  const share = `whatever the lost nodes can no longer read of ${Math.ceil(100 * lostShare)}% of the keys, which had no other replica`;
  const latest = 'possibly the latest writes, and writes that had not reached the intact nodes';
  return lostShare === 0
    ? latest
    : `${share}, and ${LATEST_COMMITS}; restoring a backup may recover more`;
}

function timeOf(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}
