/** Fuzzes the streaming log reader with rows and corruption that cross the bounds of its window. */
import fs from 'node:fs';
import path from 'node:path';
import { fc, testProp } from '@fast-check/ava';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { ROW_HEAD_BYTES } from '../../../workers/storage/wal/log-file.ts';
import { WINDOW_BYTES } from '../../../workers/storage/wal/log-scanner.ts';
import { WriteAheadLog } from '../../../workers/storage/wal/write-ahead-log.ts';
import { WriteBuffer } from '../../../workers/storage/wal/write-buffer.ts';
import {
  flipByte,
  keyOf,
  partitionId,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';
import '../../helpers/runner/same-cases.ts';

const commit = fc.record({
  size: fc.oneof(
    fc.integer({ min: 1, max: 100 }),
    fc.integer({ min: WINDOW_BYTES - 120, max: WINDOW_BYTES }),
    fc.integer({ min: 1, max: 2 * WINDOW_BYTES }),
  ),
  corruptOffset: fc.option(fc.oneof(fc.nat(ROW_HEAD_BYTES), fc.nat()), { freq: 2 }),
});

testProp(
  'a streamed log returns exactly its intact commits',
  [fc.array(commit, { maxLength: 8 }), fc.boolean(), fc.nat(2)],
  (t, commits, losesHeader, after) => {
    const store = path.join(temporaryFolder(t), 'a.db');
    const file = `${store}-log0`;
    const log = new WriteAheadLog(store, 'cluster', 'a');
    runBlocking(log.begin(false));
    const expected: number[] = [];
    for (const [index, { size, corruptOffset }] of commits.entries()) {
      const [buffer, start] = [new WriteBuffer(), log.end];
      buffer.put(partitionId(0), keyOf('key'), Buffer.alloc(size, index + 1));
      log.append(buffer.endRow());
      if (corruptOffset !== null) flipByte(file, start + (corruptOffset % (log.end - start)));
      else if (index >= after) expected.push(index + 1);
    }
    log.close();
    if (losesHeader) flipByte(file, 0);

    const rows = runBlocking(new WriteAheadLog(store, 'cluster', 'a').read(after, Infinity));
    const found = Array.from(rows, ({ commitNumber, records }) => {
      t.true(
        Buffer.alloc(commits[commitNumber - 1]!.size, commitNumber).equals(records![0]!.record),
      );
      return commitNumber;
    });
    t.deepEqual(found, expected);
    fs.truncateSync(file);
    if (expected.length > 0) t.throws(() => [...rows], { message: /has changed/ });
  },
  { numRuns: 30 },
);
