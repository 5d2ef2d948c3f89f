/** Tests how the checker of unique indexes judges an item that is read after its deletion. */
import test from 'ava';
import { UniqueHistory } from '../../simulator/checkers/unique-history.ts';

function checkReadAfterDelete({
  hasTtl,
  hasFoundNothing,
}: Record<'hasTtl' | 'hasFoundNothing', boolean>) {
  const history = new UniqueHistory();
  const write = { key: 'k', values: [], expiresMs: 100, status: 'completed' } as const;
  history.writes.push(
    { ...write, id: 1, began: 1, ended: 2, mayLeaveNothing: hasTtl },
    { ...write, id: 2, began: 3, ended: 4, mayLeaveNothing: true, hasFoundNothing },
  );
  history.reads.push({ began: 5, state: new Map([['k', { id: 1, values: [] }]]) });
  return history.check();
}

test('an item may outlive a delete only if it has a TTL and the delete has found nothing', (t) => {
  t.is(checkReadAfterDelete({ hasTtl: true, hasFoundNothing: true }), null);
  t.regex(checkReadAfterDelete({ hasTtl: true, hasFoundNothing: false })!, /write is lost/);
  t.regex(checkReadAfterDelete({ hasTtl: false, hasFoundNothing: true })!, /write is lost/);
});
