/** The verdicts on a measured phase: whether its backlog grew, what has limited it, and whether it met the SLO. */

import type { Evidence, Judge } from '../run/session.ts';
import { backlogsOf } from './backlog.ts';
import { bottleneckOf } from './bottleneck.ts';
import { judgeSlo } from './slo/judge-slo.ts';

export const phaseJudge: Judge = { phase: judgePhase, slo: judgeSlo };

function judgePhase(evidence: Evidence): void {
  const { measurement } = evidence;
  const { account, overloadedMs } = measurement;
  measurement.backlogs = account === null ? [] : backlogsOf(account);
  if (measurement.backlogs.length > 0 && overloadedMs !== null)
    measurement.setLoadedMs(overloadedMs);
  measurement.bottleneck = bottleneckOf(evidence);
}
