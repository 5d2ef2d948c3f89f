/**
 * Reads the metadata of the data directory that a command was given, and rejects any other
 * directory.
 */
import fs from 'node:fs';
import path from 'node:path';
import {
  completeBackups,
  type DirectorySurvey,
  inspectNode,
  isContinuousTarget,
  type NodeReport,
  surveyDirectory,
} from '../../workers/internal.ts';
import { quote } from '../core/errors.ts';
import { InputError } from './exit.ts';
import { plural } from './output.ts';
import { showProgress } from './progress.ts';

/**
 * Reads the metadata of a data directory: its cluster file, its nodes and whether it is in use.
 * Read-only commands call this first, because opening a cluster would create a missing directory.
 * @throws {InputError} if the path is not a data directory
 */
export function surveyDataDirectory(directory: string): DirectorySurvey {
  const survey = surveyDirectory(directory);
  if (survey !== null) return survey;
  const latest = path.join(directory, 'latest');
  if (fs.existsSync(path.join(latest, 'cluster.json'))) {
    throw new InputError(
      `${quote(directory)} is the target of a continuous backup, not a data directory. Use ${quote(latest)} instead.`,
    );
  }
  if (isContinuousTarget(directory)) {
    throw new InputError(
      `${quote(directory)} is a continuous backup without its link \`latest\`. Restore it with \`ringlet restore BACKUP DATA\`, which does not need the link.`,
    );
  }
  const backups = completeBackups(directory);
  if (backups.length > 0) {
    throw new InputError(
      `${quote(directory)} holds ${plural(backups.length, 'backup')} and is not itself a data directory. Pass the path of a backup. The latest is ${quote(backups.at(-1)!)}.`,
    );
  }
  throw new InputError(
    `${quote(directory)} is not a Ringlet data directory. Pass the directory that your application opens as \`dataDir\`, or that you gave to \`--data\`.`,
  );
}

/** Inspects the files of all nodes in a data directory, and shows a progress bar. */
export async function inspectNodes(
  survey: DirectorySurvey,
  signal: AbortSignal,
): Promise<NodeReport[]> {
  const nodes: NodeReport[] = [];
  using _progress = showProgress('inspect', survey.nodes.length, () => nodes.length);
  for (const node of survey.nodes) nodes.push(await inspectNode(survey, node, signal));
  return nodes;
}
