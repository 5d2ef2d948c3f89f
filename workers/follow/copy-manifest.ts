/**
 * `follow.json` in a copy that follows: what the copy has of each node, and where its source goes on.
 *
 * Invariant: the files of a node that the manifest names have durably what it says. They may have
 * more. A node is taken out of it before its files change in any other way.
 */
import fs from 'node:fs';
import path from 'node:path';
import { createPrivateFile, publishFile } from '../system/sync-files.ts';
import type { TailPosition } from './log-tail.ts';

const MANIFEST_FILE = 'follow.json';

/** A manifest of another format counts as none, and its copy is made anew. */
const MANIFEST_FORMAT = 1;

export interface CopiedNode {
  readonly id: string;
  /** The incarnation of the copied store. A cluster that opens the copy gives it another one. */
  readonly incarnation: number;
  /** The size of the copy's file of blocks. @default 0 */
  readonly blockBytes?: number;
  /** The size and the salt of the copy's log. */
  readonly logBytes: number;
  readonly salt: number;
  readonly position: TailPosition;
  /** An earlier incarnation of the source's store, of which that is known to have every commit. */
  readonly formerIncarnation: number;
}

export interface CopyManifest {
  readonly clusterId: string;
  /** The members and the ring in the copy's `cluster.json`, as `describeMembers` gives them. */
  readonly members: string;
  readonly nodes: readonly CopiedNode[];
  /** Members whose files could not be read. The copy has an earlier state of them, or none. */
  readonly absentIds: readonly string[];
}

export function emptyManifest(clusterId: string): CopyManifest {
  return { clusterId, members: '', nodes: [], absentIds: [] };
}

/** @returns `null` if it is missing or damaged */
export function readManifest(directory: string): CopyManifest | null {
  const file = path.join(directory, MANIFEST_FILE);
  if (!fs.existsSync(file)) return null;
  const text = fs.readFileSync(file, 'utf8');
  try {
    const { format, ...manifest } = JSON.parse(text) as CopyManifest & { format: number };
    return format === MANIFEST_FORMAT && Array.isArray(manifest.nodes) ? manifest : null;
  } catch {
    return null;
  }
}

export function writeManifest(directory: string, manifest: CopyManifest): void {
  const file = path.join(directory, MANIFEST_FILE);
  const text = JSON.stringify({ format: MANIFEST_FORMAT, ...manifest });
  fs.rmSync(`${file}.new`, { force: true });
  createPrivateFile(`${file}.new`, `${text}\n`);
  publishFile(`${file}.new`, file);
}

/** A text that is the same for two copies if they hold the same. */
export function describeContent({ clusterId, members, nodes, absentIds }: CopyManifest): string {
  const present = nodes.filter(({ id }) => !absentIds.includes(id));
  const commits = present.map(
    ({ id, position }) => `${id} ${position.incarnation} ${position.commitNumber}`,
  );
  return JSON.stringify([clusterId, members, commits.sort(), absentIds]);
}
