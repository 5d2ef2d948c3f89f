/**
 * Checks whether a cluster has converged, for the REPL's `converge` and `assert converged`.
 *
 * Invariant: a cluster with a node that is down or frozen has not converged, because that node may
 * lack writes or hold writes that the others lack.
 */

import { LIST_LENGTH_MAX, shortList } from '../../core/base/short-list.ts';
import type { RingTransition } from '../../index.ts';
import { plural } from '../../terminal/output.ts';
import { isRepaired } from '../../terminal/repair.ts';
import type { ReplTarget } from './command.ts';
import {
  formatChange,
  formatFaults,
  formatHints,
  readNodes,
  readRingChange,
  shownState,
} from './status-command.ts';

export class ConvergenceCheck {
  private readonly target: ReplTarget;
  private readonly lastChange: () => RingTransition | null;

  constructor(target: ReplTarget, lastChange: () => RingTransition | null) {
    this.target = target;
    this.lastChange = lastChange;
  }

  /** Describes the stopped nodes, ring changes and hints that remain. It reads no records. */
  async backlog(): Promise<string[]> {
    const { target } = this;
    const change = await readRingChange(target, target.transition() ?? this.lastChange());
    const { nodes, hints } = await readNodes(target);
    const stopped = nodes.filter(({ state }) => state !== 'running');
    return [
      ...(stopped.length > LIST_LENGTH_MAX
        ? [`Nodes ${shortList(stopped.map(({ id }) => id))} are not running`]
        : stopped.map(({ id, state }) => `Node ${id} is ${shownState(state)}`)),
      ...formatChange(change),
      ...formatHints(hints),
    ];
  }

  /** Compares all replicas, and describes the differences. */
  async differences(signal: AbortSignal): Promise<string[]> {
    const report = await this.target.verify({ signal });
    if (isRepaired(report)) return [];
    const counts = [
      [report.divergedCount, 'key whose replicas differ', 'keys whose replicas differ'],
      [report.damagedCount, 'corrupt replica', 'corrupt replicas'],
      [report.hintCount, 'undelivered hint', 'undelivered hints'],
      [report.downCount, 'unreadable node', 'unreadable nodes'],
    ] as const;
    const found = counts.flatMap(([count, one, many]) =>
      count > 0 ? [plural(count, one, many)] : [],
    );
    return [`The comparison found ${found.join(', ')}`];
  }

  /**
   * Returns sentences about everything that remains and the network faults that may be its cause, or
   * `null` if the cluster has converged.
   */
  async explain(signal: AbortSignal): Promise<string | null> {
    const remaining = [...(await this.backlog()), ...(await this.differences(signal))];
    if (remaining.length === 0) return null;
    return `${[...remaining, ...formatFaults(await this.target.network.faults())].join('. ')}.`;
  }
}
