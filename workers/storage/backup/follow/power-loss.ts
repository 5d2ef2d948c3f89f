/**
 * Detects that a store in the source of a continuous backup may have lost commits in a power loss.
 * Until the node records that loss in its first commit, the write-ahead log has no trace of it, so
 * log shipping alone would hide it.
 */
import fs from 'node:fs';
import {
  mayLackLastCommits,
  type SessionDurability,
  type SessionMeta,
} from '../../../../lib/core/store/opening.ts';
import { readBootId } from '../../../system/boot-id.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { StorePages } from '../../store/pages/store-pages.ts';
import type { StoreFiles } from '../../store/store-files.ts';
import { runBlocking } from '../../wal/disk-steps.ts';
import type { CopiedNode } from './copy-manifest.ts';

export class PowerLossDetector {
  /**
   * The incarnation of each store file whose metadata showed no loss. That metadata is not read again,
   * because another power loss would also end this process.
   */
  private readonly checked = new Map<string, number>();

  /**
   * Returns the durability level at which a store lost power, unless it has no unrecorded loss.
   *
   * @param known The node's entries in the manifests of the backup's copies.
   */
  detect(files: StoreFiles, known: readonly CopiedNode[]): SessionDurability | undefined {
    const mark = HighWaterMarkFile.peek(files.markPath);
    if (mark !== null && this.checked.get(files.storePath) !== mark.incarnation) {
      const meta = peekMeta(files);
      if (meta !== null && mayLackLastCommits(meta, readBootId())) return meta.durability;
      if (meta !== null) this.checked.set(files.storePath, mark.incarnation);
    }
    // A starting node overwrites the metadata before it makes its first commit.
    return known.find(
      ({ powerLoss, position }) =>
        powerLoss !== undefined && (mark?.commitNumber ?? 0) <= position.commitNumber,
    )?.powerLoss;
  }
}

/** Reads a store's metadata without a lock. Returns `null` if it is unreadable or being overwritten. */
function peekMeta({ storePath, markPath }: StoreFiles): SessionMeta | null {
  try {
    const mark = new HighWaterMarkFile(markPath, fs.openSync(markPath, 'r'));
    mark.close();
    return runBlocking(
      StorePages.peek(storePath, (pages) => pages.metaOfAnyFormat(), mark.walCheckpoint),
    );
  } catch {
    return null;
  }
}
