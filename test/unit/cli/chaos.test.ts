/** Faults for a cluster on threads, and the plan of `--chaos`. */
import test from 'ava';
import { drawChaosPlan } from '../../../lib/cli/demo/chaos/chaos-plan.ts';
import { FaultInjector, minoritySplit } from '../../../lib/cli/demo/chaos/fault-injector.ts';
import { faultTarget } from '../../helpers/command/fault-target.ts';

test('fault injector: each fault is reverted exactly once, at shutdown at the latest', async (t) => {
  const log: string[] = [];
  const faults = new FaultInjector(faultTarget(log), () => {});
  await faults.partition(60_000);
  await faults.partition(60_000);
  await faults.heal();
  await faults.heal();
  await faults.kill(60_000);
  await faults.end();
  await faults.end();
  t.deepEqual(log, ['cut ab|cde', 'heal', 'kill c', 'restart c']);
});

test('fault injector: a network partition heals when its duration expires', async (t) => {
  const log: string[] = [];
  const healed = new Promise<void>((resolve) => {
    const faults = new FaultInjector(faultTarget(log), (event) => {
      if (event === 'links healed') resolve();
    });
    faults.partition(1);
  });
  await healed;
  t.deepEqual(log, ['cut ab|cde', 'heal']);
});

test('fault injector: a chosen node is killed, has its files wiped, and is then restarted', async (t) => {
  const log: string[] = [];
  const told: string[] = [];
  const faults = new FaultInjector(faultTarget(log), (event) => told.push(event));
  const damage = () => {
    log.push('harm');
    return 'wiped';
  };
  await faults.partition(60_000, { type: 'one-way', from: ['a'], to: ['b', 'c'] });
  await faults.kill(60_000, { node: 'b', damage });
  await Promise.all([faults.restart(), faults.restart()]);
  await faults.end();
  t.deepEqual(log, ['block a>bc', 'kill b', 'harm', 'restart b', 'heal']);
  t.deepEqual(told, [
    'links cut: a > b c',
    'node b killed',
    'node b: wiped',
    'node b restarted',
    'links healed',
  ]);
});

test('chaos: a plan is deterministic per seed, has one node down at a time, and reverts all its faults', (t) => {
  const nodeIds = ['a', 'b', 'c'];
  for (let seed = 0; seed < 200; seed++) {
    const steps = drawChaosPlan(seed, nodeIds);
    t.deepEqual(drawChaosPlan(seed, nodeIds), steps);
    let [down, hurtCount, isCut, isRepaired] = [false, 0, false, true];
    let lastShare = 0;
    for (const { fraction: share, action } of steps) {
      t.true(share >= lastShare && share < 1, `seed ${seed}`);
      lastShare = share;
      const isHurt = action.type === 'wipe' || action.type === 'damage';
      if (isHurt || action.type === 'kill') {
        t.false(down, `seed ${seed}: only one node is down at a time`);
        down = true;
      } else if (action.type === 'restart') down = false;
      else if (action.type === 'repair') {
        t.false(down);
        isRepaired = true;
      } else if (action.type === 'cut') {
        t.false(isCut, `seed ${seed}: only one network partition exists at a time`);
        isCut = true;
        const nodes =
          action.cut.type === 'groups' ? action.cut.groups : [action.cut.from, action.cut.to];
        t.true(nodes.every((group) => group.length > 0));
        t.deepEqual(nodes.flat().sort(), nodeIds);
      } else if (action.type === 'heal') isCut = false;
      if (!isHurt) continue;
      t.true(isRepaired, `seed ${seed}: replicas are repaired before the next fault damages them`);
      isRepaired = false;
      hurtCount++;
    }
    t.is(hurtCount, 2);
    t.false(down || isCut);
  }
});

test('fault injector: a single-node cluster is never partitioned', async (t) => {
  t.is(minoritySplit(['a']), null);
  t.deepEqual(minoritySplit(['a', 'b']), { type: 'groups', groups: [['a'], ['b']] });
  const log: string[] = [];
  await new FaultInjector(faultTarget(log, ['a']), () => {}).partition(1);
  t.deepEqual(log, []);
});
