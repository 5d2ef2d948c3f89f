/** How the linearizability checker treats an old write that is read after a later delete. */
import test from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { ItemHistory } from '../../../lib/sim/checkers/item-history.ts';

interface Variant {
  readonly oldWrite?: 'delete' | 'set';
  readonly newWrite?: 'delete' | 'set';
  /** True if the first process reads the new write before it crashes. */
  readonly readsNewWrite?: boolean;
  /** True if the operation that reads the old write also writes the item. */
  readonly isUpdate?: boolean;
  readonly readerProcess?: number;
}

function isAccepted(variant: Variant): boolean {
  const { oldWrite = 'delete', newWrite = 'delete', readerProcess = 1 } = variant;
  const keys = ['key' as RecordKey];
  const history = new ItemHistory();
  for (const [index, kind] of [oldWrite, newWrite].entries()) {
    const write = history.begin(keys, 10 * index);
    write.writes = keys;
    if (kind === 'delete') write.deletes = keys;
    write.end('done', 10 * index + 1, index + 1);
  }
  if (variant.readsNewWrite) {
    const read = history.begin(keys, 15);
    read.found = [{ sequenceNumber: 2, writer: newWrite === 'delete' ? -1 : 1 }];
    read.end('done', 16);
  }
  const reader = history.begin(keys, 20, readerProcess);
  reader.found = [{ sequenceNumber: 1, writer: oldWrite === 'delete' ? -1 : 0 }];
  if (variant.isUpdate) reader.writes = keys;
  reader.end('done', 21, 3);
  return history.check(() => true) === null;
}

const variants: Record<string, Variant> = {
  'a read follows the later delete': {},
  'both tombstones are read': { readsNewWrite: true },
  'an update follows the later delete': { isUpdate: true },
};

for (const [name, variant] of Object.entries(variants)) {
  test(`the linearizability checker accepts only a delete that is replayed after a restart, if ${name}`, (t) => {
    t.true(isAccepted(variant));
    t.false(isAccepted({ ...variant, readerProcess: 0 }));
    t.false(isAccepted({ ...variant, oldWrite: 'set' }));
    t.false(isAccepted({ ...variant, newWrite: 'set' }));
  });
}
