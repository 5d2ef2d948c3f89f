/**
 * `transition.progress()` and `transition.transfers()`: derive the progress of a ring change, and
 * of each replica that moves, from the nodes' reports.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import type { NodeRingReport } from '../../core/runtime/host.ts';
import type { TransferStatus } from '../../core/runtime/transfer.ts';
import type { RingMove } from './ring-preview.ts';

/** The progress of a membership change. `transition.progress()` returns it. */
export interface RingProgress {
  /**
   * The current stage of the change. The stages occur in this order:
   *
   * 1. `agreeing`: the change is spreading to all members.
   * 2. `copying`: new replica nodes are receiving their records.
   * 3. `switching`: reads are moving to the new replica nodes.
   * 4. `clearing`: the change has taken effect, and former replica nodes are deleting their data.
   * 5. `done`: the change is complete.
   */
  readonly stage: 'agreeing' | 'copying' | 'switching' | 'clearing' | 'done';
  /**
   * True if {@link RingTransition.pause} was called for this change or an earlier one. No data
   * moves until `resume` is called.
   */
  readonly isPaused: boolean;
  /** The ids of the members that the next stage is waiting for. */
  readonly waitingFor: readonly string[];
  /**
   * Maps the id of each new replica node to the number of partitions for which it may still be
   * missing data. Nodes that have all of their data are omitted.
   */
  readonly lacking: Readonly<Record<string, number>>;
  /** The number of records that nodes have sent to each other since the change was committed. */
  readonly movedCount: number;
}

/**
 * The transfer of one partition replica to another node. The properties are a snapshot from when
 * {@link RingTransition.transfers} was called, and the methods control the live transfer.
 *
 * The methods resolve to `false` if copying has finished or has not started yet. They reject with
 * RINGLET_NODE_STOPPED, RINGLET_NODE_UNKNOWN or RINGLET_CLOSED.
 */
export interface RingTransfer extends RingMove {
  /**
   * The state of the transfer.
   *
   * - `waiting`: it is waiting for earlier transfers, or for a source node to be up.
   * - `copying`: the new replica node is reading records from another replica.
   * - `paused`: {@link pause} was called.
   * - `comparing`: the new replica node is running anti-entropy to get any missing records.
   * - `copied`: the new replica node has all records, and the former one still has them too.
   * - `done`: the former replica node has deleted its data.
   */
  readonly state: 'waiting' | 'copying' | 'paused' | 'comparing' | 'copied' | 'done';
  /**
   * The id of the node that the records were last read from. It is `null` if there is none or the
   * transfer has finished.
   */
  readonly source: string | null;
  /** The number of records received so far. It is 0 once the transfer has finished. */
  readonly recordCount: number;
  /** The size of the records received so far, in bytes. It is 0 once the transfer has finished. */
  readonly bytes: number;
  /**
   * Pauses this transfer until {@link resume} is called or the receiving node restarts. The
   * membership change cannot finish while a transfer is paused.
   */
  pause(): Promise<boolean>;
  /** Resumes this transfer after {@link pause}. */
  resume(): Promise<boolean>;
  /**
   * Stops the bulk copy permanently. The receiving node gets the remaining records through
   * anti-entropy instead, which is slower.
   */
  cancel(): Promise<boolean>;
}

/** Returns the stage of an unfinished ring change. */
export function stageOf(
  reports: readonly NodeRingReport[],
  isInForce: boolean,
): RingProgress['stage'] {
  if (isInForce) return 'clearing';
  if (reports.some(({ isReading }) => isReading)) return 'switching';
  return reports.some(({ lacking }) => lacking !== null) ? 'copying' : 'agreeing';
}

/** Returns the members that any node is waiting for, sorted by address. */
export function awaitedMembers(reports: readonly NodeRingReport[]): ActorAddress[] {
  return [...new Set(reports.flatMap(({ awaited }) => awaited))].sort((a, b) => a - b);
}

/** Computes {@link RingProgress.lacking}: how many partitions each new replica node is missing. */
export function lackingCounts(
  reports: readonly NodeRingReport[],
  nameOf: (address: ActorAddress) => string,
): Record<string, number> {
  return Object.fromEntries(
    reports
      .filter(({ lacking }) => lacking !== null && lacking.length > 0)
      .map(({ address, lacking }) => [nameOf(address), lacking!.length]),
  );
}

/** Returns the number of records that the nodes have sent or received since they started. */
export function countMoved(reports: readonly NodeRingReport[]): number {
  return reports.reduce((sum, { movedCount }) => sum + movedCount, 0);
}

/**
 * Describes the state of one replica's transfer.
 *
 * @param reports The report of each node, by node ID.
 */
export function describeTransfer(
  move: RingMove,
  isInForce: boolean,
  reports: ReadonlyMap<string, NodeRingReport>,
  nameOf: (address: ActorAddress) => string,
): Omit<RingTransfer, 'pause' | 'resume' | 'cancel'> {
  const status = reports
    .get(move.to)
    ?.transfers.find(({ partition }) => partition === move.partition);
  const source = status?.source ?? null;
  return {
    ...move,
    state: transferStateOf(move, isInForce, reports, status),
    source: source === null ? null : nameOf(source),
    recordCount: status?.recordCount ?? 0,
    bytes: status?.bytes ?? 0,
  };
}

function transferStateOf(
  { partition, from, to }: RingMove,
  isInForce: boolean,
  reports: ReadonlyMap<string, NodeRingReport>,
  status: TransferStatus | undefined,
): RingTransfer['state'] {
  const has = (list: readonly number[] | null | undefined) => list?.includes(partition) === true;
  if (isInForce) return from !== null && has(reports.get(from)?.strays) ? 'copied' : 'done';
  const target = reports.get(to);
  if (target?.isReading === true) return 'copied';
  if (target === undefined || target.lacking === null) return 'waiting';
  if (!has(target.lacking)) return 'copied';
  if (status === undefined) return 'comparing';
  return transferStates[status.state];
}

const transferStates = {
  waiting: 'waiting',
  reading: 'copying',
  merging: 'copying',
  paused: 'paused',
  filled: 'comparing',
  canceled: 'comparing',
} as const satisfies Record<TransferStatus['state'], RingTransfer['state']>;
