/**
 * Replaces the files of a corrupt store with the salvaged file.
 *
 * That takes several renames, so salvage commits by naming the complete file `NODE.db-salvaged`. Before
 * that, the old files are unchanged. After it, every open first completes the remaining renames.
 */
import fs from 'node:fs';
import { dirname } from 'node:path';
import { renameFile } from '../../../system/rename-file.ts';
import { type DiskSteps, syncDirectorySteps } from '../../wal/disk-steps.ts';
import { companionSuffixes, salvagedSuffix } from '../../wal/file-names.ts';
import { firstUnusedNumber } from '../store-file.ts';

const oldSuffixes = [...companionSuffixes, ''].filter((suffix) => suffix !== salvagedSuffix);

/** @param keptPath The new name of the corrupt SQLite file. */
export function* installSalvagedFile(storePath: string, keptPath: string): DiskSteps {
  const directory = dirname(storePath);
  yield* syncDirectorySteps(directory);
  for (const suffix of oldSuffixes) {
    if (!fs.existsSync(storePath + suffix)) continue;
    renameFile(storePath + suffix, keptPath + suffix);
    yield;
  }
  // If a power loss brought back the old file's WAL, SQLite would apply it to the new file.
  yield* syncDirectorySteps(directory);
  renameFile(storePath + salvagedSuffix, storePath);
  yield* syncDirectorySteps(directory);
}

/** Completes an installation that was interrupted. Returns false if there is none. */
export function* resumeInstallation(storePath: string): DiskSteps<boolean> {
  if (!fs.existsSync(storePath + salvagedSuffix)) return false;
  const unused = firstUnusedNumber(storePath, 'corrupt');
  const last = `${storePath}.corrupt-${unused - 1}`;
  // The last name in use belongs to this installation, unless continuing would overwrite a file.
  const hasBegun =
    unused > 1 &&
    !oldSuffixes.some(
      (suffix) => fs.existsSync(storePath + suffix) && fs.existsSync(last + suffix),
    );
  yield* installSalvagedFile(storePath, hasBegun ? last : `${storePath}.corrupt-${unused}`);
  return true;
}
