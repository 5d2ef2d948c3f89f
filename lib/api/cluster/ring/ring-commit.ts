/**
 * `plan.commit()`: starts the nodes that join, stops those that are removed, and then asks a member
 * for the changes. A {@link RingTransition} follows what comes of them.
 */
import type { ActorAddress } from '../../../core/base/address.ts';
import type { NodeConfig } from '../../../core/config/node-options.ts';
import { isRingletError, type RingletError } from '../../../core/errors.ts';
import type { ChangeRequest } from '../../../core/ring/ring-change.ts';
import type { RingHost } from '../../../core/runtime/host.ts';
import type { RingTransition } from './ring-transition.ts';

/** How often members are asked to let nodes join before the commit fails. */
const ASK_COUNT_MAX = 3;

/**
 * Commits the plans of a cluster one after the other, because each must know what the one before
 * has changed.
 */
export class CommitQueue {
  private last: Promise<unknown> = Promise.resolve();

  run<Result>(commit: () => Promise<Result>): Promise<Result> {
    const result = this.last.then(commit);
    this.last = result.catch(() => {});
    return result;
  }
}

/** The part of a host that plans use. */
export interface PlanHost extends RingHost {
  isUp(address: ActorAddress): boolean;
  killNode(address: ActorAddress): Promise<void>;
  restartNode(address: ActorAddress): Promise<void>;
}

/** A change that a plan can ask for. */
export type PlannedChange = Exclude<ChangeRequest, { type: 'exchange' }>;

/**
 * Starts the nodes that join, and stops those that are removed. If a node that is to be removed
 * kept running, it could be the only member that hears of it.
 *
 * @param joining The options of the nodes that join.
 * @returns a function that undoes it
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
 * Asks a member for the changes. If nobody answers, joins are asked for again: a node that was let
 * in already simply stays a member. Other changes are asked for once, since a late second request
 * could undo a newer change of the same member.
 *
 * Each attempt has new change ids, because the member that takes a change gives it its own time.
 */
export async function askMembers(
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
      // A refusal does not tell whether an earlier attempt was accepted.
      if (!error.definite) unanswered ??= error;
      if (unanswered === null) throw error;
      if (count === countMax || host.isClosed) throw unanswered;
    }
  }
}
