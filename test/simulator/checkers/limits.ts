/**
 * Checks that mailboxes, hints and in-flight requests stay within their configured limits (I14).
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { describeAddress } from '../../../lib/core/protocol/describe.ts';
import type { CheckedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';

export function checkLimits({ world, report }: CheckedRun): void {
  const { limits } = world.config;
  const check = (what: string, node: ActorAddress, count: number, max: number): void => {
    if (count <= max) return;
    report('I14 limits', `${describeAddress(node)} has ${count} ${what}, but the limit is ${max}`);
  };
  for (const { pendingCount } of world.clients) {
    if (pendingCount <= limits.clientCountMax) continue;
    const problem = `a client has ${pendingCount} requests in flight, but the limit is ${limits.clientCountMax}`;
    report('I14 limits', problem);
  }
  for (const node of world.nodes) {
    if (!world.isUp(node)) continue;
    const { data, control } = world.cell(node).mailbox;
    check('queued messages', node, data.count, limits.mailboxCountMax);
    check('queued control messages', node, control.count, limits.controlCountMax);
    const { queueDepth, hints } = world.node(node);
    check('requests in flight', node, queueDepth, limits.coordinatorCountMax);
    // A store that was rolled back to an older state can exceed the hint limit, because hints that
    // it had removed reappear alongside newer ones.
    const isRolledBack = world.store(node).openReport.status === 'rolled-back';
    if (!isRolledBack) check('hints', node, hints.count, limits.hintCountMax);
  }
}
