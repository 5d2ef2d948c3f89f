/**
 * The entries that an operating system creates in the root of a volume, or in any directory that a user
 * has browsed. A directory that has only these counts as empty.
 *
 * Invariant: none of these names can be the file of a node, whose ID is always in lower case.
 */
import fs from 'node:fs';

const SYSTEM_NAMES: ReadonlySet<string> = new Set([
  // Linux and network storage create these entries.
  'lost+found',
  '.snapshot',
  '.zfs',
  // macOS creates these entries.
  '.DS_Store',
  '.DocumentRevisions-V100',
  '.Spotlight-V100',
  '.TemporaryItems',
  '.Trashes',
  '.VolumeIcon.icns',
  '.fseventsd',
  '.metadata_never_index',
  // Windows creates these entries.
  '$RECYCLE.BIN',
  '$Recycle.Bin',
  'System Volume Information',
  'Thumbs.db',
  'desktop.ini',
]);

/** Linux desktops keep a trash directory for each user on a volume. */
const TRASH = /^\.Trash(?:-\d+)?$/;

/** Lists the names in a directory, without those of system entries. */
export function listWithoutSystemEntries(directory: string): string[] {
  return fs.readdirSync(directory).filter((name) => !SYSTEM_NAMES.has(name) && !TRASH.test(name));
}
