/** The verdicts on a measured phase: whether its backlog grew, what has limited it, and whether it met the SLO. */
import { bottleneckOf } from '../run/bottleneck.ts';
import type { Evidence, Judge } from '../run/evidence.ts';
import { judgeSlo } from '../slo/judge-slo.ts';
import { backlogsOf } from './backlog.ts';

export const phaseJudge: Judge = { phase: judgePhase, slo: judgeSlo };

function judgePhase(evidence: Evidence): void {
  const { measurement } = evidence;
  const { account, overloadedMs } = measurement;
  measurement.backlogs = account === null ? [] : backlogsOf(account);
  if (measurement.backlogs.length > 0 && overloadedMs !== null)
    measurement.setLoadedMs(overloadedMs);
  measurement.bottleneck = bottleneckOf(evidence);
}
