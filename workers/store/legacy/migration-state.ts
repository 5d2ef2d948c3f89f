/**
 * The state file of a store's migration, which says whether the files of an interrupted attempt can be
 * used. Each change appends the entire state as one line, with a checksum in front of its JSON. The last
 * intact line counts, so a torn write loses only that change.
 *
 * Invariant: all files of a migration are disposable. If the state is missing, has another format or
 * belongs to another version of the store, the migration starts over.
 */
import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import { ifExists } from '../../system/lost-files.ts';
import { openPrivateFile } from '../../system/sync-files.ts';
import { migrationStateSuffix, migrationSuffixes } from '../../wal/file-names.ts';
import { STORE_FORMAT_VERSION } from '../store-format.ts';
import type { RowPosition } from '../tables/record-tables.ts';

/** The format of the state, and of the checkpoint and the chunks in the partial file. */
const MIGRATION_FORMAT_VERSION = 1;

export interface RowCounts {
  intactCount: number;
  corruptCount: number;
}

/** The progress of reading the new file back. */
export interface Verification extends RowCounts {
  /** The result of {@link stampOf} for the file. */
  readonly stamp: string;
  after: RowPosition | null;
}

export interface MigrationState {
  /** The rows of the new file, once all of them are written. */
  readonly written?: RowCounts;
  readonly verification?: Verification;
  /** The result of {@link stampOf} for the new file, once it can replace the old one. */
  readonly finishedStamp?: string;
}

export class MigrationStateFile {
  /** The saved state, or `null` if there is none that applies. */
  state: MigrationState | null = null;
  private readonly path: string;
  private readonly identity: string;

  /** @param source A string that changes whenever the old store does. */
  constructor(storePath: string, source: string) {
    this.path = storePath + migrationStateSuffix;
    this.identity = `${MIGRATION_FORMAT_VERSION} ${STORE_FORMAT_VERSION} ${source}`;
    const lines = ifExists(() => fs.readFileSync(this.path, 'utf8').split('\n'));
    const jsonOf = (line: string): string => line.slice(line.indexOf(' ') + 1);
    const last = lines?.findLast((line) => line.endsWith('}') && line === lineOf(jsonOf(line)));
    if (last === undefined) return;
    const { identity, state } = JSON.parse(jsonOf(last));
    if (identity === this.identity) this.state = state;
  }

  save(state: MigrationState): void {
    const descriptor = openPrivateFile(this.path);
    try {
      const line = lineOf(JSON.stringify({ identity: this.identity, state }));
      fs.writeSync(descriptor, `\n${line}`, fs.fstatSync(descriptor).size);
      fs.fdatasyncSync(descriptor);
    } finally {
      fs.closeSync(descriptor);
    }
    this.state = state;
  }
}

function lineOf(json: string): string {
  return `${crc32(json)} ${json}`;
}

/**
 * Returns a file's size and modification time. A checksum would make every start read the entire file,
 * which may take longer than a startup probe allows.
 */
export function stampOf(file: string): string {
  const status = fs.statSync(file, { bigint: true, throwIfNoEntry: false });
  return status === undefined ? 'missing' : `${status.size}@${status.mtimeNs}`;
}

/** Deletes the files of a store's migration, and returns true if there were any. */
export function removeMigrationFiles(storePath: string): boolean {
  const files = migrationSuffixes.map((suffix) => storePath + suffix).filter(fs.existsSync);
  for (const file of files) fs.rmSync(file, { force: true });
  return files.length > 0;
}
