/** The position of a reader in an old store, with which a later reader of the same files can continue. */
import type { RowPosition } from '../tables/record-tables.ts';

export interface ReadPosition {
  /** The last row that was returned. */
  after: RowPosition | null;
  /** The approximate size of the blocks and rows that have been read so far. */
  readBytes: number;
  /** The current block of each sorted run, by the run's number. Only formats 4 and 5 have runs. */
  readonly blockIndexes: Record<number, number>;
}

export function createReadPosition(): ReadPosition {
  return { after: null, readBytes: 0, blockIndexes: {} };
}
