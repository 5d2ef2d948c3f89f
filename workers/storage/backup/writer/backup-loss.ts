/**
 * The file that marks a backup in which some stores have corrupt records or gaps. It lets retention
 * tell such a backup from an intact one without reading it again.
 */
import fs from 'node:fs';
import path from 'node:path';
import { quote, RingletError } from '../../../../lib/core/errors.ts';
import { createPrivateFile, syncDirectory, syncFile } from '../../../system/sync-files.ts';
import { MARKS_DIRECTORY } from '../../directory/directory-names.ts';

function lossFileOf(backup: string): string {
  return path.join(backup, MARKS_DIRECTORY, 'unrepaired-nodes');
}

/** Durably records the nodes with unrepaired loss, if any. Call this before the backup is complete. */
export function recordUnrepairedNodes(backup: string, nodeIds: readonly string[]): void {
  if (nodeIds.length === 0) return;
  const file = lossFileOf(backup);
  createPrivateFile(file, `${nodeIds.join('\n')}\n`);
  syncFile(file);
  syncDirectory(path.dirname(file));
}

export function readUnrepairedNodes(backup: string): string[] {
  const file = lossFileOf(backup);
  return fs.existsSync(file) ? fs.readFileSync(file, 'utf8').trimEnd().split('\n') : [];
}

export function unrepairedLossError(backup: string, nodeIds: readonly string[]): RingletError {
  return new RingletError(
    'RINGLET_STORE_CORRUPT',
    `The backup ${quote(backup)} was saved, but it replaces no intact backup, because these nodes have lost records that are not repaired: ${nodeIds.join(', ')}`,
    {
      advice:
        'Start any nodes that are down, and back up again. If the loss remains, restore an earlier backup, or run `ringlet recover` to review and accept it.',
    },
  );
}
