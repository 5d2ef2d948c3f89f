/** Compares scans of buffers whose sorted index has many leaves with a sorted array. */
import test from 'ava';
import { keyOrders, type RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { type BufferLayer, bufferCursors } from '../../../lib/core/store/buffer-layer.ts';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { mergeCursors, type ScanRange } from '../../../lib/core/store/merged-scan.ts';
import { ObjectBuffer } from '../../../lib/core/store/object-buffer.ts';
import { isStoredBefore, type StoredKey } from '../../../lib/core/store/sorted-index.ts';
import { WriteBuffer } from '../../../workers/storage/wal/write-buffer.ts';
import { seed } from '../../helpers/runner/seed.ts';

const RECORD = Uint8Array.of(1);
const RARE_PARTITION = 32 as KeyspaceId;
const partitions = [0, 31, 65_535] as KeyspaceId[];
const otherKeyspaces = [65_536, 65_537, 196_607] as KeyspaceId[];

const nameOf = ({ keyspaceId, key }: StoredKey): string => `${keyspaceId}/${key}`;

/** Keys are prefixes of each other, and often differ only after their abbreviation. */
function drawKey(random: Prng, parts = ['\0', 'a', 'aaaaaa', '\x80', '\xff']): RecordKey {
  return Array.from({ length: random.int(8) }, () => random.pick(parts)).join('') as RecordKey;
}

function scan(layers: BufferLayer[], ids: KeyspaceId[], range: ScanRange): string {
  const cursors = bufferCursors(layers, ids, range, 'record');
  return mergeCursors(cursors, range, (keyspaceId, { key }) => nameOf({ keyspaceId, key })).join();
}

for (const kind of ['write buffer', 'object buffer']) {
  test(`scans of a large ${kind} match a sorted array while its keys change`, (t) => {
    t.log(`RINGLET_SEED=${seed}`);
    const random = new Prng(seed);
    const buffer = kind === 'write buffer' ? new WriteBuffer(64) : new ObjectBuffer();
    const model: StoredKey[] = [];
    const drawBound = () => drawKey(random, ['\0', 'a', '\x80', '\xff', '\u0100']);
    for (let round = 0; round < 30; round++) {
      for (let count = round < 15 ? 600 : 20; count > 0; count--) {
        const ids = random.chance(0.7) ? partitions : otherKeyspaces;
        const keyspaceId = random.chance(0.002) ? RARE_PARTITION : random.pick(ids);
        const key = drawKey(random);
        if (buffer.get(keyspaceId, key) === null) model.push({ keyspaceId, key });
        buffer.put(keyspaceId, key, RECORD);
      }
      model.sort((a, b) => (isStoredBefore(a.keyspaceId, a.key, b) ? -1 : 1));
      for (let run = 0; buffer instanceof ObjectBuffer && run < round ** 2; run++) {
        const removed = model.splice(random.int(model.length || 1), run === 0 ? 150 : 1);
        for (const { keyspaceId, key } of removed) buffer.delete(keyspaceId, key);
      }
      t.is(Array.from(buffer.sorted.keys(), nameOf).join(), model.map(nameOf).join());
      for (let count = 0; count < 20; count++) {
        const ids = random.chance(0.3)
          ? [random.pick(otherKeyspaces)]
          : [RARE_PARTITION, ...partitions].filter(() => random.chance(0.5));
        const [from, to] = [drawBound(), random.chance(0.3) ? null : drawBound()];
        const range = { from, to, order: random.pick(keyOrders), countMax: 200 };
        const expected = model.filter(
          ({ keyspaceId, key }) =>
            ids.includes(keyspaceId) && key >= from && (to === null || key < to),
        );
        if (range.order === 'descending') expected.reverse();
        t.is(scan([buffer], ids, range), expected.slice(0, 200).map(nameOf).join());
      }
    }
  });
}

test('a page does not skip the keys of other partitions far beyond its end', (t) => {
  let visitCount = 0;
  class CountingBuffer extends WriteBuffer {
    override keyspaceAt(entry: number): KeyspaceId {
      visitCount++;
      return super.keyspaceAt(entry);
    }
  }
  const [newer, older] = [new CountingBuffer(), new WriteBuffer()];
  for (let index = 0; index < 5000; index++)
    newer.put(partitions[0]!, `b${index}` as RecordKey, RECORD);
  older.put(RARE_PARTITION, 'a' as RecordKey, RECORD);
  visitCount = 0;
  const range = { from: '' as RecordKey, to: null, order: 'ascending', countMax: 1 } as const;
  t.is(scan([newer, older], [RARE_PARTITION], range), '32/a');
  t.true(visitCount < 500);
});

test('keyAhead passes about the given number of records, and ignores other tables', (t) => {
  const buffer = new WriteBuffer();
  t.is(buffer.sorted.keyAhead('' as RecordKey, 1), null);
  for (let number = 1000; number < 4000; number++)
    for (const id of [number % 7, 65_536])
      buffer.put(id as KeyspaceId, `${number}` as RecordKey, RECORD);
  const ahead = Number(buffer.sorted.keyAhead('2000' as RecordKey, 1000));
  t.true(ahead >= 3000 && ahead < 3256);
  t.is(buffer.sorted.keyAhead('3500' as RecordKey, 1000), null);
});
