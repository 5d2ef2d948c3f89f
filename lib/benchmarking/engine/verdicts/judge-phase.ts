/** Judges a measured phase: whether its backlog grew, and what has limited it. */
import { bottleneckOf } from '../run/bottleneck.ts';
import type { Evidence } from '../run/evidence.ts';
import { backlogsOf } from './backlog.ts';

export function judgePhase(evidence: Evidence): void {
  const { measurement } = evidence;
  const { account, overloadedMs } = measurement;
  measurement.backlogs = account === null ? [] : backlogsOf(account);
  if (measurement.backlogs.length > 0 && overloadedMs !== null)
    measurement.setLoadedMs(overloadedMs);
  measurement.bottleneck = bottleneckOf(evidence);
}
