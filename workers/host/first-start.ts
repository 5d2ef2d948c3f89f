/**
 * Starts all nodes when a cluster is opened, and decides whether the cluster may open after a data
 * loss. A node that has lost all or part of its store recovers the missing records from the other
 * replicas. That is safe only if each partition has enough intact stores
 * (`lib/core/runtime/loss-tolerance.ts`).
 *
 * Invariant: no corrupt file is quarantined and no missing file is replaced until it is known that
 * the other nodes have every acknowledged write.
 */

import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { Replication } from '../../lib/core/config/replication.ts';
import {
  adviceOf,
  asSentence,
  isRingletError,
  problemOf,
  RingletError,
} from '../../lib/core/errors.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import type { Ring } from '../../lib/core/ring/ring.ts';
import type { RedundancyState } from '../../lib/core/runtime/disk-redundancy.ts';
import { canServeRequests, haveAllWrites } from '../../lib/core/runtime/loss-tolerance.ts';
import { MARK_MISSING, type OpenReport } from '../../lib/core/store/opening.ts';
import {
  type ClusterFile,
  canOpenWith,
  progressEntryOf,
} from '../storage/directory/cluster-file.ts';
import { reportsFileLimit, reportsReadError } from '../storage/store/store-errors.ts';
import { hostTime } from '../system/host-time.ts';
import { readRetryDelaysMs } from '../system/read-retries.ts';
import type { NodeStartReport, Peers } from '../transport/thread-messages.ts';

export interface StartedNode extends Pick<NodeStartReport, 'address' | 'isRestored' | 'roots'> {
  /** The state in which the store was found when it was opened. */
  readonly open: OpenReport;
  /** True if the node has lost commits, now or earlier, and has not restored them from its peers. */
  readonly hasAmnesia: boolean;
  /** The membership that is saved in the node's store. */
  readonly ring: MembershipState;
}

interface FirstStart {
  readonly addresses: readonly ActorAddress[];
  readonly ring: Ring;
  readonly replication: Pick<Replication, 'n' | 'w'>;
  readonly cover: RedundancyState;
  /**
   * Starts a node.
   *
   * @throws {RingletError} RINGLET_STORE_ROLLED_BACK, RINGLET_STORE_CORRUPT if its store has lost
   * data that its peers may not have
   */
  readonly start: (address: ActorAddress, peers: Peers) => Promise<StartedNode>;
}

/** A node that has started, or the error that keeps it down for now. */
type FirstOutcome = StartedNode | { readonly error: unknown };

/**
 * Starts all nodes. A node with a disk problem stays down, provided that the cluster can tolerate
 * its absence. Otherwise, read errors are retried for a few seconds.
 *
 * @throws {RingletError} the error of a failed start, after all starts have settled
 */
export async function startNodes(options: FirstStart): Promise<FirstOutcome[]> {
  const { addresses, ring, replication, cover, start } = options;
  const peers = addresses.length > 1 ? 'unsure' : 'none';
  const attempt = (address: ActorAddress, peers: Peers): Promise<FirstOutcome> =>
    start(address, peers).catch((error: unknown) => ({ error }));
  let outcomes = await Promise.all(addresses.map((address) => attempt(address, peers)));
  for (let retryCount = 0; ; retryCount++) {
    const errors = errorsOf(outcomes);
    for (const error of errors)
      if (!isStoreLoss(error) && !isTransientDiskError(error)) throw error;
    if (errors.length === 0) return outcomes;
    const complete = addresses.filter((_, index) => {
      const outcome = outcomes[index]!;
      return 'open' in outcome && !outcome.hasAmnesia;
    });
    if (haveAllWrites(complete, ring, replication, cover)) break;
    if (!errors.some(isStoreLoss) && canServeRequests(complete, ring, replication)) break;
    const delayMs = errors.some(reportsReadError) ? readRetryDelaysMs[retryCount] : undefined;
    if (delayMs === undefined) throw withDiskError(startupErrorOf(errors), errors);
    await hostTime.sleep(delayMs);
    outcomes = await Promise.all(
      outcomes.map((outcome, index) =>
        'error' in outcome && reportsReadError(outcome.error)
          ? attempt(addresses[index]!, peers)
          : outcome,
      ),
    );
  }
  const repeated = await Promise.all(
    outcomes.map((outcome, index) =>
      'error' in outcome && isStoreLoss(outcome.error)
        ? attempt(addresses[index]!, 'some')
        : outcome,
    ),
  );
  for (const error of errorsOf(repeated)) if (!isTransientDiskError(error)) throw error;
  return repeated;
}

/**
 * Returns a warning if too many stores lack their high-water marks, and otherwise `null`. A copy of only
 * the SQLite files looks closed even if the cluster was running, so nothing proves that it is complete.
 *
 * @param cluster The content of `cluster.json` from before the nodes started.
 */
export function unverifiedDataWarning(
  cluster: ClusterFile,
  outcomeOf: (address: ActorAddress) => FirstOutcome | undefined,
): string | null {
  const verified = cluster.members.filter(({ id, address }) => {
    const outcome = outcomeOf(address);
    const lacksMark =
      outcome !== undefined && 'open' in outcome && outcome.open.detail === MARK_MISSING;
    return !lacksMark || progressEntryOf(cluster, id) === null;
  });
  const ids = verified.map(({ id }) => id);
  if (ids.length === cluster.members.length || canOpenWith(cluster, ids)) return null;
  return "The files in the data directory's `marks` subdirectory are missing, so Ringlet cannot verify that it has the latest writes. If the `.db` files were copied from an open cluster, they are incomplete. Use `ringlet backup` to copy a cluster.";
}

function errorsOf(outcomes: readonly FirstOutcome[]): unknown[] {
  return outcomes.flatMap((outcome) => ('error' in outcome ? [outcome.error] : []));
}

/**
 * True if an error affects only one node's disk or directory. Running out of file descriptors does
 * not count, because it affects the whole process.
 */
function isTransientDiskError(error: unknown): boolean {
  return (isDiskError(error) && !reportsFileLimit(error)) || isDirectoryError(error);
}

/** True for errors that are, or may be, caused by the disk. */
export function isDiskError(error: unknown): boolean {
  return (
    isRingletError(error, 'RINGLET_DISK_FULL') || isRingletError(error, 'RINGLET_STORE_FAILED')
  );
}

function isDirectoryError(error: unknown): error is RingletError {
  return isRingletError(error, 'RINGLET_DATADIR');
}

/** True if a store was rejected because it has lost data. */
export function isStoreLoss(error: unknown): error is RingletError {
  return (
    isRingletError(error, 'RINGLET_STORE_ROLLED_BACK') ||
    isRingletError(error, 'RINGLET_STORE_CORRUPT')
  );
}

/**
 * Returns the error to throw when too many nodes cannot start. Its message states how many nodes
 * have lost data, because a single loss could have been repaired.
 */
function startupErrorOf(errors: readonly unknown[]): unknown {
  const losses = errors.filter(isStoreLoss);
  const unavailable = errors.find(isDirectoryError);
  const first = unavailable ?? losses[0];
  if (first === undefined || (unavailable === undefined && losses.length === 1))
    return first ?? errors[0];
  const lack =
    unavailable === undefined
      ? `in total, ${losses.length} nodes have lost data`
      : 'the remaining data directories may not have every write';
  const advice =
    unavailable === undefined
      ? "Restore these nodes' files, including their logs, or accept the loss with `ringlet recover`."
      : `${adviceOf(unavailable) ?? ''} If it is lost permanently, run \`ringlet recover\` to continue with the remaining data.`.trimStart();
  return new RingletError(first.code, `${problemOf(first)}; ${lack}`, { cause: first, advice });
}

/**
 * Adds another node's disk error to a startup error about lost data. That node has lost nothing, so
 * fixing its disk may let the cluster open without `ringlet recover`.
 */
function withDiskError(startupError: unknown, errors: readonly unknown[]): unknown {
  const other = errors.find(isDiskError);
  if (other === undefined || other === startupError || !isRingletError(startupError))
    return startupError;
  const problem = `${asSentence(problemOf(startupError))} Another node cannot start either: ${problemOf(other)}`;
  const advice = `${adviceOf(other) ?? ''} If the cluster still does not open, the next error says how to recover it.`;
  return new RingletError(startupError.code, problem, {
    cause: startupError,
    advice: advice.trimStart(),
  });
}
