/** Tells the files of a cluster from unrelated files in its directory, and moves them. */
import fs from 'node:fs';
import path from 'node:path';
import { isRingletError } from '../../../../lib/core/errors.ts';
import { renameFile } from '../../../system/rename-file.ts';
import { syncDirectory } from '../../../system/sync-files.ts';
import { findSpare } from '../../directory/cluster-file.ts';
import { examineDirectory } from '../../directory/cluster-search.ts';
import {
  BACKUP_MARKER,
  CLUSTER_FILE,
  FOLLOW_MANIFEST,
  MARKS_DIRECTORY,
  UNFINISHED_FILE,
} from '../../directory/directory-names.ts';
import { checkHeader } from '../../store/store-file.ts';

const METADATA = [
  CLUSTER_FILE,
  MARKS_DIRECTORY,
  FOLLOW_MANIFEST,
  BACKUP_MARKER,
  UNFINISHED_FILE,
  'last-run.json',
];

/**
 * Lists the entries of a directory that belong to a cluster, however damaged it is.
 *
 * @param related Other directories whose `cluster.json` names nodes that count too.
 */
export function listClusterFiles(directory: string, related: readonly string[]): string[] {
  const names = fs.readdirSync(directory);
  const members = [directory, ...related].flatMap(
    (one) => (examineDirectory(one).file ?? findSpare(one))?.members ?? [],
  );
  const stores = new Set([
    ...members.map(({ id }) => `${id}.db`),
    ...names.filter((name) => name.endsWith('.db') && isStore(path.join(directory, name))),
  ]);
  const files = names.filter((name) => stores.has(/^.+\.db(?=$|[-.])/.exec(name)?.[0] ?? ''));
  // A store comes after its logs, so that it still identifies them if a move is interrupted.
  return [...METADATA.filter((name) => names.includes(name)), ...files.sort().reverse()];
}

function isStore(file: string): boolean {
  if (!fs.lstatSync(file).isFile()) return false;
  try {
    checkHeader(file);
    return true;
  } catch (error) {
    return isRingletError(error, 'RINGLET_FORMAT_NEWER');
  }
}

/** Durably moves entries to another directory on the same file system. */
export function moveEntries(names: readonly string[], from: string, to: string): void {
  for (const name of names) renameFile(path.join(from, name), path.join(to, name));
  syncDirectory(to);
  syncDirectory(from);
}
