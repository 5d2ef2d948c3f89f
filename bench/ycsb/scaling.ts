/** Compares clusters of several sizes whose nodes have a modeled capacity. */
import { createSessions } from '../../lib/benchmarking/run/session.ts';
import { withRingletTargets } from '../../lib/benchmarking/targets/ringlet.ts';
import { phaseJudge } from '../../lib/benchmarking/verdicts/judge-phase.ts';
import { formatCount } from '../../lib/terminal/output.ts';
import { LONG_RUN_FACTOR, NODE_CAPACITY, type Size } from './catalog.ts';
import {
  argumentsOf,
  checkSession,
  measureAlone,
  planOf,
  terminal,
  UNIFORM_KEYS,
} from './plans.ts';
import type { Outcome, Row } from './runs.ts';

const NODE_COUNTS = [3, 6, 12];

export async function measureScaling(size: Size): Promise<Outcome> {
  const rows: Row[] = [];
  for (const records of [size.records / 2, 1]) {
    const keys = records === 1 ? 'One hot key' : `${formatCount(records)} uniform keys`;
    const given = argumentsOf('a', {
      records,
      property: [UNIFORM_KEYS],
      warmup: size.warmup / 2,
      duration: size.duration * LONG_RUN_FACTOR,
      nodeCapacity: NODE_CAPACITY,
      compare: NODE_COUNTS.map((nodes) => ({ nodes })),
    });
    const plan = await planOf('a', given);
    await withRingletTargets(plan, given, terminal, async (targets) => {
      const { seed } = targets[0]!.ringlet!.config;
      for (const session of createSessions(plan, targets, seed, terminal.signal, phaseJudge)) {
        const report = await measureAlone(session);
        await session.close();
        checkSession(session, report);
        rows.push({
          labels: [keys, String(session.target.cluster!.nodes), String(session.clients)],
          report,
        });
      }
    });
  }
  return { rows };
}
