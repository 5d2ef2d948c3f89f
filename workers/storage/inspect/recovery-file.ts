/**
 * The file that exists while `ringlet recover` is unfinished. Recovery erases the evidence of a
 * loss, so a repeated run learns from this file what to report and which indexes to reset.
 */
import fs from 'node:fs';
import path from 'node:path';
import { ifExists } from '../../system/lost-files.ts';
import { createPrivateFile, publishFile, syncDirectory } from '../../system/sync-files.ts';
import { MARKS_DIRECTORY } from '../directory/directory-names.ts';
import type { LostRecords } from './lost-records.ts';

export interface AcceptedLoss {
  /** True if so many nodes were lost that writes to any key may be missing. */
  readonly isUnbounded: boolean;
  /** The extent of such a loss, as `findLosses` has determined it. */
  readonly sinceMs: number | null;
  readonly lostShare: number;
  readonly lostRecords: readonly LostRecords[];
}

const UNKNOWN_LOSS: AcceptedLoss = {
  isUnbounded: true,
  sinceMs: null,
  lostShare: 0,
  lostRecords: [],
};

const RECOVERY_FILE = path.join(MARKS_DIRECTORY, 'recovery.json');

/** Returns the loss that an unfinished recovery has accepted, or `null` if there is none. */
export function readRecoveryFile(directories: readonly string[]): AcceptedLoss | null {
  const file = directories.map((one) => path.join(one, RECOVERY_FILE)).find(fs.existsSync);
  const text = file === undefined ? null : ifExists(() => fs.readFileSync(file, 'utf8'));
  if (text === null) return null;
  try {
    const loss: AcceptedLoss = { ...UNKNOWN_LOSS, ...JSON.parse(text) };
    if (loss.lostRecords.every(({ kind }) => typeof kind === 'string')) return loss;
  } catch {
    // A corrupt file still shows that a recovery is unfinished, so the worst is assumed.
  }
  return UNKNOWN_LOSS;
}

export function writeRecoveryFile(directories: readonly string[], loss: AcceptedLoss): void {
  for (const directory of directories) {
    const file = path.join(directory, RECOVERY_FILE);
    fs.rmSync(`${file}.new`, { force: true });
    createPrivateFile(`${file}.new`, `${JSON.stringify(loss)}\n`);
    publishFile(`${file}.new`, file);
  }
}

export function removeRecoveryFile(directories: readonly string[]): void {
  for (const file of directories.map((directory) => path.join(directory, RECOVERY_FILE))) {
    if (!fs.existsSync(file)) continue;
    fs.rmSync(file);
    syncDirectory(path.dirname(file));
  }
}
