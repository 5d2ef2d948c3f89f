/** Salvages a store under injected I/O errors, and throws if the outcome is wrong. */
import assert from 'node:assert/strict';
import { isRingletError } from '../../../lib/core/errors.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-format.ts';
import { IoFaults, type IoRule } from '../disks/io-faults.ts';
import { SalvageFixture } from './salvage-fixture.ts';
import { tables } from './table-layout.ts';

const faults = IoFaults.inherited();
const fixture = new SalvageFixture({ teardown: (work) => process.on('exit', work) }, 40);

/** Fails each call of one kind in turn. None of these failures may cost a record. */
function failEachCall(operation: IoRule['operation']): void {
  fixture.crashAfterWrites();
  fixture.damage(1);
  const files = fixture.files();
  for (let skip = 0; ; skip++) {
    fixture.restore(files);
    const times = operation === 'grow' ? Number.MAX_SAFE_INTEGER : 1;
    const fault = faults.inject({ operation, pattern: `${fixture.folder}*`, skip, times });
    try {
      fixture.open().discard();
    } catch (error) {
      if (
        !isRingletError(error, operation === 'grow' ? 'RINGLET_DISK_FULL' : 'RINGLET_STORE_FAILED')
      )
        throw error;
    }
    fault.clear();
    assert.equal(fixture.countLost(`call ${skip}`, {}), 0);
    assert.deepEqual(fixture.files().get('a.db.corrupt-1'), files.get('a.db'));
    // On a disk that is full from the start, salvage attempts no write.
    if (fault.failureCount() > 0 || skip === 0) continue;
    assert.ok(skip > 3, 'the fault has applied');
    return;
  }
}

function failBlocksPermanently(): void {
  const { pageno, ncell } = fixture.pagesOf(tables.records, 'leaf')[0]!;
  for (const start of [0, pageno * PAGE_SIZE - 4096]) {
    faults.inject({ operation: 'read', file: fixture.file, start, end: start + 4096 });
  }
  const lostCount = fixture.countLost('', {});
  assert.ok(lostCount > 0 && lostCount < ncell, 'the readable half of the page is kept');
}

if (process.argv[2] === 'block') failBlocksPermanently();
else failEachCall(process.argv[2] as IoRule['operation']);
