/** The rule by which shrinking recognizes the failure that it started from. */
import test from 'ava';
import { isSameFailure, type Problem } from '../../../lib/search/trial/same-failure.ts';

const verify = (text: string, ...keyWords: string[]): Problem => ({
  kind: 'verify',
  message: `verify() failed: ${text}`,
  keyWords,
});
const error = (message: string): Problem => ({ kind: 'error', message });
const hang = (name: string) => error(`operation "${name}" did not finish within 30000 ms.`);

test('a failure stays the same when its numbers, keys and quoted values change', (t) => {
  t.true(
    isSameFailure(verify('3 receipts are lost: o-1, o-2, o-7'), verify('1 receipt are lost: o-4')),
  );
  t.true(isSameFailure(verify('ann has 3', 'ann'), verify('bob has 1', 'bob')));
  t.true(isSameFailure(verify('"tea" is oversold'), verify('"milk" is oversold')));
  t.true(
    isSameFailure(
      error('operation "a" failed at x.ts:3: one'),
      error('operation "b" failed at x.ts:3: two'),
    ),
  );
  t.true(isSameFailure(hang('pay'), hang('pay')));
});

test('another message, line or hung operation is another failure', (t) => {
  t.false(isSameFailure(verify('A receipt is missing.'), verify('A receipt is duplicated.')));
  t.false(
    isSameFailure(
      error('operation "a" failed at x.ts:3: one'),
      error('operation "a" failed at x.ts:4: one'),
    ),
  );
  t.false(isSameFailure(hang('pay'), hang('refund')));
});
