/**
 * `plan.commit()`: starts the joining nodes, stops the removed ones, and then proposes the changes
 * to a member. A {@link RingTransition} tracks their progress.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import type { NodeConfig } from '../../core/config/node-options.ts';
import { isRingletError, type RingletError } from '../../core/errors.ts';
import type { ChangeRequest } from '../../core/ring/ring-change.ts';
import type { RingHost } from '../../core/runtime/host.ts';
import type { RingTransition } from './ring-transition.ts';

/** The maximum number of attempts to propose joins before the commit fails. */
const ASK_COUNT_MAX = 3;

/**
 * Serializes the commits of a cluster's plans, because each depends on the result of the previous
 * one.
 */
export class CommitQueue {
  private last: Promise<unknown> = Promise.resolve();

  run<Result>(commit: () => Promise<Result>): Promise<Result> {
    const result = this.last.then(commit);
    this.last = result.catch(() => {});
    return result;
  }
}

/** The host operations that plans use. */
export interface PlanHost extends RingHost {
  isUp(address: ActorAddress): boolean;
  killNode(address: ActorAddress): Promise<void>;
  restartNode(address: ActorAddress): Promise<void>;
}

/** A membership change that a plan can request. */
export type PlannedChange = Exclude<ChangeRequest, { type: 'exchange' }>;

/**
 * Starts the joining nodes, and stops the nodes to be removed. If a node to be removed kept
 * running, it could be the only member to learn of its own removal.
 *
 * @param joining The options of the joining nodes.
 * @returns a function that rolls these steps back
 */
export async function prepareNodes(
  host: PlanHost,
  requests: readonly PlannedChange[],
  joining: readonly NodeConfig[],
): Promise<() => Promise<void>> {
  const undoSteps: (() => Promise<void>)[] = [];
  const undo = async () => {
    for (const undoing of undoSteps) await undoing();
  };
  try {
    for (const request of requests) {
      if (request.type === 'join') {
        const { member } = request;
        if (host.nodes.some(({ address }) => address === member.address)) {
          if (!host.isUp(member.address)) await host.restartNode(member.address);
          continue;
        }
        await host.addNode(member, joining.find(({ id }) => id === member.id)?.folder);
        undoSteps.push(() => host.discardNode(member.address));
      } else if (request.type === 'remove' && host.isUp(request.address)) {
        await host.killNode(request.address);
        undoSteps.push(() => host.restartNode(request.address));
      }
    }
    return undo;
  } catch (error) {
    if (!host.isClosed) await undo();
    throw error;
  }
}

/**
 * Proposes the changes. Within one attempt, the client fails over from member to member.
 *
 * Joins are retried after a timeout, since a repeated join is
 * harmless. Other changes are proposed only once, because a delayed duplicate could undo a newer
 * change to the same member.
 *
 * Each attempt uses new change IDs, because the member that accepts a change timestamps it.
 */
export async function proposeChanges(
  host: PlanHost,
  transition: RingTransition,
  requests: readonly PlannedChange[],
): Promise<void> {
  const countMax = requests.every(({ type }) => type === 'join') ? ASK_COUNT_MAX : 1;
  let unanswered: RingletError | null = null;
  for (let count = 1; ; count++) {
    try {
      await transition.ask(requests.map((request) => ({ id: host.createChangeId(), request })));
      return;
    } catch (error) {
      if (!isRingletError(error)) throw error;
      // A definite error in this attempt says nothing about an earlier attempt that timed out.
      if (!error.definite) unanswered ??= error;
      if (unanswered === null) throw error;
      if (count === countMax || host.isClosed) throw unanswered;
    }
  }
}
