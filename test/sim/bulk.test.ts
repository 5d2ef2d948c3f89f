/** Tests the bulk run of a seed, and the linearizability checker that it uses. */
import test from 'ava';
import { drawPlan } from '../../lib/simulator/model-host/plan/draw-plan.ts';
import { runBulkSeed } from '../simulator/bulk/run-bulk-seed.ts';
import { ABSENT, RegisterHistory } from '../simulator/checkers/register-history.ts';

test('the bulk run of seed 2 passes, and its hooks do not change it [slow]', async (t) => {
  const report = await runBulkSeed(drawPlan(2));
  t.is(report.violation, null);
  t.true(report.sometimes['bulk: drop completes']! > 0);
  t.deepEqual(await runBulkSeed(drawPlan(2), { trace: () => {}, observer: {} }), report);
});

test('the timeout of a burst allows for a client that sends one write per fsync [slow]', async (t) => {
  const plan = drawPlan(1033);
  t.like(plan, { n: 3, clientSentCountMax: 3, durability: 'full', syncMs: 20 });
  t.is((await runBulkSeed(plan, {}, ['I36'])).violation, null);
});

/** An operation with its interval, the value that it found, and the value that it wrote. */
type Step = [
  kind: 'completed' | 'in doubt' | 'scan',
  began: number,
  ended: number,
  found: number | 'any',
  writes?: number,
];

const first: Step = ['completed', 1, 2, 'any', 1];

const histories: [title: string, isValid: boolean, ...steps: Step[]][] = [
  ['concurrent updates in either order', true, ['scan', 3, 6, 2, 3], ['completed', 4, 5, 1, 2]],
  ['a lost update', false, ['scan', 3, 6, 1, 3], ['completed', 4, 5, 1, 2]],
  ['an item that survives a drop', false, ['scan', 3, 4, 'any', ABSENT], ['completed', 5, 6, 1]],
  ['a scan that misses an item', false, ['scan', 3, 4, ABSENT]],
  [
    'a scan that sees a delete that is never applied',
    true,
    ['in doubt', 3, 4, 'any', ABSENT],
    ['scan', 5, 6, ABSENT],
    ['completed', 7, 8, 1],
  ],
  ['an in-doubt write that is applied', true, ['in doubt', 3, 4, 1, 2], ['completed', 5, 6, 2]],
  [
    'an in-doubt write that is applied after later reads',
    false,
    ['in doubt', 3, 4, 1, 2],
    ['completed', 5, 6, 1],
    ['completed', 7, 8, 1],
    ['completed', 9, 10, 2],
  ],
];

for (const [title, isValid, ...steps] of histories) {
  test(`the register checker ${isValid ? 'accepts' : 'rejects'} ${title}`, (t) => {
    const history = new RegisterHistory(() => false);
    for (const [kind, began, ended, found, writes] of [first, ...steps]) {
      const finds = (value: number) => found === 'any' || value === found;
      history.add('key', {
        description: kind,
        began,
        ended,
        isCertain: kind !== 'in doubt',
        isScan: kind === 'scan',
        effects: [{ finds, ...(writes !== undefined && { writes }) }],
      });
    }
    t.is(history.check() === null, isValid);
  });
}
