/** How the linearizability checker treats an old write that is read after a later delete. */
import test from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { ItemHistory } from '../../../lib/sim/checkers/item-history.ts';

function isAccepted(oldWrite: 'delete' | 'set', readerProcess: number): boolean {
  const keys = ['key' as RecordKey];
  const history = new ItemHistory();
  for (const [index, kind] of [oldWrite, 'delete'].entries()) {
    const write = history.begin(keys, 10 * index);
    write.writes = keys;
    if (kind === 'delete') write.deletes = keys;
    write.end('done', 10 * index + 1, index + 1);
  }
  const read = history.begin(keys, 20, readerProcess);
  read.found = [{ sequenceNumber: 1, writer: oldWrite === 'delete' ? -1 : 0 }];
  read.end('done', 21);
  return history.check(() => true) === null;
}

test('the linearizability checker lets only a delete be replayed after a later delete, and only after a restart', (t) => {
  t.true(isAccepted('delete', 1));
  t.false(isAccepted('delete', 0));
  t.false(isAccepted('set', 1));
});
