/** The thread's budget for background work, with a clock that only the work itself advances. */
import test from 'ava';
import { clientAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { BackgroundSlices } from '../../../lib/core/runtime/background-slices.ts';
import { NodeCell } from '../../../lib/core/runtime/node-cell.ts';
import { TurnRunner } from '../../../lib/core/runtime/turn.ts';
import { openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import type { Backlog } from '../../../lib/core/store/partition-store.ts';
import { samples } from '../../helpers/protocol/samples.ts';

const RUN_MS = 2000;

/** Runs five nodes with endless background work. A full step takes 4 ms, and a request 0.1 ms. */
function runThread({ isSaturated = false, hasSteps = true, backlog = 'none' as Backlog }) {
  let nowMs = 0;
  const seen = { stepMs: [0, 0, 0, 0, 0], lastStepMs: 0, storeMs: 0 };
  const ignore = () => {};
  const environment = { route: ignore, onReleased: ignore, onCellFailed: ignore, hasSlices: true };
  const runner = new TurnRunner(defaultLimits, environment);
  for (const index of seen.stepMs.keys()) {
    const runNext = () => {
      seen.lastStepMs = cell.sliceOf(400) / 100;
      seen.stepMs[index]! += seen.lastStepMs;
      nowMs += seen.lastStepMs;
    };
    const maintain = () => {
      seen.storeMs++;
      nowMs++;
      return true;
    };
    const steps = { isEmpty: !hasSteps, runNext };
    const cell: NodeCell = new NodeCell({
      address: nodeAddress(index),
      actor: { start: ignore, receive: ignore, endTurn: ignore, queueDepth: 0, steps },
      store: Object.assign(openMemoryStore({ incarnation: 1 }), { backlog, maintain }),
      random: new Prng(1),
      limits: defaultLimits,
    });
    runner.add(cell);
  }
  const slices = new BackgroundSlices(runner, () => nowMs);
  const request = () =>
    runner.deliver(clientAddress(0), nodeAddress(0), samples.ClientGet, 1, nowMs);
  runner.budget.scale = 1;
  while (nowMs < RUN_MS) {
    request();
    runner.run(nowMs, 0);
    nowMs += 0.1;
    if (isSaturated) request();
    slices.run(0);
  }
  const stepShare = seen.stepMs.reduce((sum, ms) => sum + ms) / RUN_MS;
  return { ...seen, stepShare, storeShare: seen.storeMs / RUN_MS };
}

test("background work gets half of a thread's time, shared equally among its nodes in slices of about 1 ms", (t) => {
  const { stepShare, stepMs, lastStepMs } = runThread({});
  t.true(Math.abs(stepShare - 0.5) < 0.01, `${stepShare}`);
  t.true(Math.min(...stepMs) > 0.9 * Math.max(...stepMs));
  t.true(lastStepMs > 0.8 && lastStepMs < 1.1, `${lastStepMs}`);
});

test('background work yields to a load that never pauses, but is not starved', (t) => {
  const { stepShare } = runThread({ isSaturated: true });
  t.true(stepShare > 0.1 && stepShare < 0.2, `${stepShare}`);
});

test('overdue flushes exceed the budget, and do not starve other work', (t) => {
  t.true(runThread({ backlog: 'overdue', hasSteps: false }).storeShare > 0.8);
  t.true(runThread({ backlog: 'overdue', isSaturated: true }).stepShare > 0.05);
});

test('a flush that is ahead of its schedule takes only a small share of the time', (t) => {
  const { storeShare } = runThread({ backlog: 'optional', hasSteps: false });
  t.true(storeShare > 0.01 && storeShare < 0.06, `${storeShare}`);
});
