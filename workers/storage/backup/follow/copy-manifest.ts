/**
 * The manifest (`follow.json`) of one copy of a continuous backup. For each node, it records what
 * the copy contains and where to resume reading the source's write-ahead log (WAL).
 *
 * Invariant: the files of each listed node durably contain at least what the manifest says. Apart
 * from appends to its WAL, a node's files change only after the node has been removed from the
 * manifest.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { SessionDurability } from '../../../../lib/core/store/opening.ts';
import { createPrivateFile, publishFile } from '../../../system/sync-files.ts';
import { FOLLOW_MANIFEST } from '../../directory/directory-names.ts';
import { writeBackupMarker } from '../../directory/manifest/backup-manifest.ts';
import type { FollowedFiles } from '../../directory/manifest/followed-files.ts';
import type { TailPosition } from './log-tail.ts';

/**
 * The version of the manifest's format. Format 1 lacks `isSalvaged`, `mayHaveLoss` and `powerLoss`.
 * Formats before 3 lack `fileChecksum`, and those before 4 lack `timeMs` and the file `backup.flag`.
 * A manifest with an unknown version is ignored, and its copy is rebuilt.
 */
const MANIFEST_FORMAT = 4;

export interface CopiedNode extends FollowedFiles {
  readonly position: TailPosition;
  /**
   * An earlier incarnation of the source store. The current incarnation is known to have all of its
   * commits, so the change of incarnation does not count as data loss.
   */
  readonly formerIncarnation: number;
  /** True if salvage has built the store file. @default false */
  readonly isSalvaged?: boolean;
  /** True unless the store is known to have no corrupt records and no gaps. @default false */
  readonly mayHaveLoss?: boolean;
  /**
   * The durability level at which the source store lost power, until its node has recorded that loss.
   * The copy is sealed with this level instead of `full`, so it opens as rolled back.
   */
  readonly powerLoss?: SessionDurability | undefined;
}

export interface CopyManifest {
  readonly clusterId: string;
  /**
   * The hash from `describeMembers` of the members and the ring in the copy's `cluster.json`. It is
   * empty unless the nodes are at a consistent cut.
   */
  readonly members: string;
  readonly nodes: readonly CopiedNode[];
  /**
   * The members whose files could not be read. The copy has an older state of their stores, or
   * none.
   */
  readonly absentIds: readonly string[];
  /** The Unix time at which the copy last changed. It has no later write. */
  readonly timeMs?: number | undefined;
}

export function emptyManifest(clusterId: string): CopyManifest {
  return { clusterId, members: '', nodes: [], absentIds: [] };
}

/** Reads the manifest of a copy. Returns `null` if it is missing or corrupt. */
export function readManifest(directory: string): CopyManifest | null {
  const file = path.join(directory, FOLLOW_MANIFEST);
  if (!fs.existsSync(file)) return null;
  const text = fs.readFileSync(file, 'utf8');
  try {
    const { format, ...manifest } = JSON.parse(text) as CopyManifest & { format: number };
    const isIntact =
      Array.isArray(manifest.absentIds) && manifest.nodes.every(({ position }) => position);
    return format >= 1 && format <= MANIFEST_FORMAT && isIntact ? manifest : null;
  } catch {
    return null;
  }
}

export function writeManifest(directory: string, manifest: CopyManifest): void {
  writeBackupMarker(directory);
  const file = path.join(directory, FOLLOW_MANIFEST);
  const text = JSON.stringify({ format: MANIFEST_FORMAT, ...manifest });
  fs.rmSync(`${file}.new`, { force: true });
  createPrivateFile(`${file}.new`, `${text}\n`);
  publishFile(`${file}.new`, file);
}

/** Returns a string that is equal for two copies if they have the same content. */
export function describeContent({ clusterId, members, nodes, absentIds }: CopyManifest): string {
  const present = nodes.filter(({ id }) => !absentIds.includes(id));
  const commits = present.map(({ id, position, powerLoss = [] }) =>
    [id, position.incarnation, position.commitNumber].concat(powerLoss).join(' '),
  );
  return JSON.stringify([clusterId, members, commits.sort(), absentIds]);
}
