/** The messages between a backup and the thread that verifies its stores. */
import type { MessagePort } from 'node:worker_threads';
import type { TreeChecksums } from '../../../../actors/replica/partition-trees.ts';
import type { StoreFiles } from '../../store/store-files.ts';

/** The task of a thread that verifies the stores of a backup instead of running nodes. */
export interface VerifierTask {
  readonly isVerifier: true;
  readonly controlPort: MessagePort;
}

/** The settings with which the stores of a backup are closed (`workers/storage/backup/stores/close-copy.ts`). */
export interface CopyClosing {
  readonly partitionCount: number;
  readonly spentCountMax: number;
  /** The memory for the records of a log that are flushed together. */
  readonly bufferBytesMax: number;
}

/** One store of a backup to verify. */
export interface CopyTask extends StoreFiles {
  /** If this is set, the store of any other node counts as corrupt. */
  readonly owner?: { readonly clusterId: string; readonly nodeId: string };
  /** If this is set, an intact store is also closed. */
  readonly closing?: CopyClosing;
  /** The checksums of the node's Merkle trees at the last copied commit, if the node is running. */
  readonly treeChecksums?: TreeChecksums | undefined;
}

/** The result of verifying one store of a backup. */
export interface CopyVerdict {
  /** A description of corruption in the store's pages or logs, or `null` if there is none. */
  readonly problem: string | null;
  /** The number of records and hints that fail their checksum. */
  readonly corruptCount: number;
  readonly gapCount: number;
  /** True if intact records differ from the node's Merkle trees, as after a lost page write. */
  readonly hasStaleRecords: boolean;
  /** True if the file was built by salvage, however long ago. */
  readonly isSalvaged: boolean;
}
