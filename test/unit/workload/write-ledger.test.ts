/** The ledger that finds lost writes. */
import test from 'ava';
import { WriteLedger } from '../../../lib/cli/demo/write-ledger.ts';

test('the write ledger reports a write as lost if it is not found', (t) => {
  const ledger = new WriteLedger();
  ledger.add('k', 0);
  ledger.add('k', 2);
  ledger.add('k', 3);
  t.deepEqual(ledger.lostOf('k', [0, 2, 3]), []);
  t.deepEqual(ledger.lostOf('k', [0, 1]), [2, 3]);
  t.deepEqual(ledger.lostOf('k', []), [0, 2, 3]);
  t.deepEqual(ledger.lostOf('other', [7]), []);
  t.deepEqual([...ledger.keys], ['k']);
});
