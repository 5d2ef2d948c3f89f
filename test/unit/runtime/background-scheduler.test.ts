/** The thread's scheduler for background work, with a clock that only the work itself advances. */
import test from 'ava';
import { clientAddress, nodeAddress, type PartitionId } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { NodeCell } from '../../../lib/core/runtime/node-cell.ts';
import { TurnRunner } from '../../../lib/core/runtime/turn.ts';
import { openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import type { Backlog } from '../../../lib/core/store/partition-store.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import { samples } from '../../helpers/protocol/samples.ts';

const RUN_MS = 2000;

/** Runs five nodes with endless background work. A full step takes 4 ms. */
function runThread({
  isSaturated = false,
  hasSteps = true,
  backlog = 'none' as Backlog,
  firstBacklog = null as Backlog | null,
  fraction = 1,
  turnMs = 0.1,
}) {
  let nowMs = 0;
  const seen = { stepMs: [0, 0, 0, 0, 0], lastStepMs: 0, storeMs: 0, firstStoreMs: 0 };
  const ignore = () => {};
  const environment = {
    route: ignore,
    deliverRouted: ignore,
    onReleased: ignore,
    onCellFailed: ignore,
  };
  const runner = new TurnRunner(defaultLimits, environment);
  for (const index of seen.stepMs.keys()) {
    const runNext = () => {
      seen.lastStepMs = cell.sliceOf(400) / 100;
      seen.stepMs[index]! += seen.lastStepMs;
      nowMs += seen.lastStepMs;
    };
    const maintain = () => {
      seen.storeMs++;
      if (index === 0) seen.firstStoreMs++;
      nowMs++;
      return true;
    };
    const steps = { isEmpty: !hasSteps, runNext };
    const cell: NodeCell = new NodeCell({
      address: nodeAddress(index),
      actor: { start: ignore, receive: ignore, endTurn: ignore, queueDepth: 0, steps },
      store: Object.assign(openMemoryStore({ incarnation: 1 }), {
        backlog: index === 0 ? (firstBacklog ?? backlog) : backlog,
        maintain,
      }),
      random: new Prng(1),
      limits: defaultLimits,
    });
    cell.backgroundShare = fraction;
    runner.add(cell);
  }
  const request = () =>
    runner.deliver(clientAddress(0), nodeAddress(0), samples.ClientGet, 1, nowMs);
  while (nowMs < RUN_MS) {
    request();
    runner.run(nowMs, 0);
    nowMs += turnMs;
    runner.background.onTurn(turnMs);
    if (isSaturated) request();
    runner.background.run(nowMs, 0, (work) => {
      const startMs = nowMs;
      work();
      return nowMs - startMs;
    });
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

test("overdue flushes do not starve another store's work that is due", (t) => {
  for (const isSaturated of [false, true]) {
    const { firstStoreMs } = runThread({ backlog: 'overdue', firstBacklog: 'due', isSaturated });
    const share = firstStoreMs / RUN_MS;
    t.true(share > 0.01 && share < 0.06, `${share}`);
  }
});

test('a flush that is ahead of its schedule takes only a small share of the time', (t) => {
  const { storeShare } = runThread({ backlog: 'optional', hasSteps: false });
  t.true(storeShare > 0.01 && storeShare < 0.06, `${storeShare}`);
});

test('admission control lowers the share of steps, but not that of flushes', (t) => {
  const { stepShare } = runThread({ fraction: 0.02 });
  t.true(Math.abs(stepShare - 1 / 3) < 0.01, `${stepShare}`);
  t.true(runThread({ fraction: 0.02, backlog: 'due', hasSteps: false }).storeShare > 0.49);
});

test('steps and flushes take turns within one share', (t) => {
  const { stepShare, storeShare } = runThread({ backlog: 'due' });
  for (const share of [stepShare, storeShare]) t.true(Math.abs(share - 0.25) < 0.01, `${share}`);
});

test('slices grow with the turns of a saturated thread', (t) => {
  t.is(runThread({ isSaturated: true, turnMs: 10 }).lastStepMs, 4);
});

test('the simulator postpones background steps while requests arrive, and only then', async (t) => {
  const { cluster, world, bucket } = new VirtualFixture({ seed: 1, nodes: 3 });
  const node = world.node(nodeAddress(0));
  const put = (index: number) => cluster.settle(bucket.put(`k${index}`, 'v'));
  for (let index = 0; index < 10; index++) await put(index);
  for (const hasRequests of [false, true]) {
    await cluster.run(2000);
    const before = node.background.works.scrub;
    node.trees.invalidate(0 as PartitionId);
    for (let index = 0; index < 40; index++) {
      if (hasRequests) await put(index);
      await cluster.run(hasRequests ? 5 : 50);
    }
    t.true(node.trees.isComplete(0 as PartitionId));
    t.is(node.background.works.scrub.refusedCount > before.refusedCount, hasRequests);
  }
});

test('the stores of many nodes take turns, so that a new request does not wait for all of them', (t) => {
  const ignore = () => {};
  const environment = {
    route: ignore,
    deliverRouted: ignore,
    onReleased: ignore,
    onCellFailed: ignore,
  };
  const runner = new TurnRunner(defaultLimits, environment);
  const maintained: number[] = [];
  for (let index = 0; index < 24; index++) {
    const maintain = () => maintained.push(index) > 0;
    const cell = new NodeCell({
      address: nodeAddress(index),
      actor: { start: ignore, receive: ignore, endTurn: ignore, queueDepth: 0 },
      store: Object.assign(openMemoryStore({ incarnation: 1 }), {
        maintain,
        backlog: 'optional' as const,
      }),
      random: new Prng(1),
      limits: defaultLimits,
    });
    cell.hasStoreWork = true;
    runner.add(cell);
  }
  for (const count of [8, 16, 24]) {
    t.is(
      runner.background.run(0, 0, () => 0),
      0,
    );
    t.is(new Set(maintained).size, count);
  }
});
