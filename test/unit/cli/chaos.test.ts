/** The scripted faults of `ringlet replay`. */
import test from 'ava';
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

test('fault injector: a killed node is restarted only once', async (t) => {
  const log: string[] = [];
  const told: string[] = [];
  const faults = new FaultInjector(faultTarget(log, ['a', 'b', 'c']), (event) => told.push(event));
  await faults.partition(60_000);
  await faults.kill(60_000);
  await Promise.all([faults.restart(), faults.restart()]);
  await faults.end();
  t.deepEqual(log, ['cut a|bc', 'kill b', 'restart b', 'heal']);
  t.deepEqual(told, ['links cut: a | b c', 'node b killed', 'node b restarted', 'links healed']);
});

test('fault injector: a single-node cluster is never partitioned', async (t) => {
  t.is(minoritySplit(['a']), null);
  t.deepEqual(minoritySplit(['a', 'b']), [['a'], ['b']]);
  const log: string[] = [];
  await new FaultInjector(faultTarget(log, ['a']), () => {}).partition(1);
  t.deepEqual(log, []);
});
