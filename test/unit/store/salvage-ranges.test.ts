/** Tests the gaps of lost ranges that have rows of many partitions, and files in either record order. */
import fs from 'node:fs';
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { coversKey, readGaps } from '../../../lib/core/store/gaps.ts';
import {
  positionOf,
  splitByPartition,
  successorOf,
  tagAt,
} from '../../../workers/storage/store/salvage/positions.ts';
import { RecordGaps } from '../../../workers/storage/store/salvage/record-gaps.ts';
import {
  STORE_FORMAT_VERSION_MAX,
  USER_VERSION_OFFSET,
} from '../../../workers/storage/store/store-format.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { convertToPartitionOrder } from '../../helpers/store/partition-order.ts';
import { SalvageFixture } from '../../helpers/store/salvage-fixture.ts';
import { keyOf, partitionId } from '../../helpers/store/store-fixture.ts';
import {
  compareRows,
  countRecordsOn,
  FIRST_PAGES,
  rootOf,
  tables,
} from '../../helpers/store/table-layout.ts';

const PARTITION_COUNT = 16;

for (const order of ['key', 'partition'] as const) {
  const createFixture = (t: ConstructorParameters<typeof SalvageFixture>[0]): SalvageFixture => {
    const fixture = new SalvageFixture(t, 400, 100, PARTITION_COUNT);
    if (order === 'partition') convertToPartitionOrder(fixture.file);
    return fixture;
  };

  test(`${order} order: the gaps of a range cover exactly its rows, even with equal keys`, (t) => {
    const rows = ['a', 'a\0', 'a\0\0', 'a\0\x01', 'a\x01', 'b']
      .flatMap((key) => [0, 1, 2].map((id) => ({ partition: partitionId(id), key: keyOf(key) })))
      .sort((a, b) => (order === 'key' ? 0 : a.partition - b.partition) || compareRows(a, b));
    const positions = rows.map(({ partition, key }) => positionOf(order, partition, key));
    t.deepEqual(positions.toSorted(), positions);
    for (let end = 1; end < rows.length; end++) {
      for (let start = 1; start <= end; start++) {
        const range = { from: successorOf(positions[start - 1]!), to: positions[end]!, tags: null };
        const gaps = splitByPartition(order, range, 3);
        const covered = rows.filter(({ partition, key }) =>
          gaps.some((gap) => gap.partition === partition && coversKey(gap, key)),
        );
        t.deepEqual(covered, rows.slice(start, end));
      }
    }
  });

  test(`${order} order: opening a file with a zeroed page costs only that page's rows [slow]`, (t) => {
    const fixture = createFixture(t);
    const pages = fixture.pages();
    const intact = fixture.files();
    // A corrupt overflow page is no reason to salvage a file.
    for (const page of pages.filter(({ pagetype }) => pagetype !== 'overflow')) {
      fixture.restore(intact);
      fixture.damage(page.pageno);
      const corrupt = fs.readFileSync(fixture.file);
      const when = `page ${page.pageno} of ${page.name}`;
      t.is(fixture.countLost(when, { verifies: order === 'key' }), countRecordsOn(page), when);
      t.is(
        fs.readFileSync(fixture.file).readUInt32BE(USER_VERSION_OFFSET),
        STORE_FORMAT_VERSION_MAX,
      );
      t.true(fs.readFileSync(`${fixture.file}.corrupt-1`).equals(corrupt), when);
    }
  });

  test(`${order} order: salvage recognizes the order without the header and the metadata row`, (t) => {
    const fixture = createFixture(t);
    const recordPages = fixture.pagesOf(tables.records);
    for (const number of [1, rootOf('meta')]) fixture.damage(number);
    const files = fixture.files();
    fixture.damage(rootOf('manifest'));
    t.is(fixture.countLost('from the rows'), 0);
    fixture.restore(files);
    for (const { pageno } of recordPages) fixture.damage(pageno);
    const lostCount = fixture.countLost('from the manifest');
    const store = fixture.open();
    t.regex(store.openReport.detail, new RegExp(`and ${lostCount} of its records could not`));
    t.is(readGaps(store.notes).length, PARTITION_COUNT, 'adjacent gaps are merged');
    store.discard();
  });

  test(`${order} order: a page that is lost with the manifest is a gap in each of its partitions`, (t) => {
    const fixture = createFixture(t);
    const { pageno, ncell } = fixture.pagesOf(tables.records, 'leaf')[1]!;
    for (const number of [pageno, rootOf('manifest')]) fixture.damage(number);
    t.is(fixture.countLost(), ncell);
  });

  test(`${order} order: after a crash and random damage, every record is current or in a gap [slow]`, (t) => {
    const fixture = new SalvageFixture(t, 400, 100, PARTITION_COUNT);
    fixture.crashAfterWrites();
    if (order === 'partition') convertToPartitionOrder(fixture.file);
    const pages = fixture.pagesOf(tables.records).map(({ pageno }) => pageno);
    const intact = fixture.files();
    const random = new Prng(seed);
    t.log(`RINGLET_SEED=${seed}`);
    for (let round = 0; round < 40; round++) {
      fixture.restore(intact);
      for (let count = random.int(5); count >= 0; count--) {
        fixture.damage(random.pick(random.pick([pages, FIRST_PAGES])), (page) => {
          if (random.chance(0.5)) page.fill(0);
          else page[random.int(random.pick([40, page.length]))]! ^= 1 << random.int(8);
        });
      }
      t.notThrows(() => fixture.countLost(`round ${round}`));
    }
  });
}

test('salvage keeps the commits that a quick close has left in the log', (t) => {
  const fixture = new SalvageFixture(t, 100);
  fixture.crashAfterWrites((store) => store.close(false));
  const intact = fixture.files();
  for (const number of [1, rootOf('meta'), rootOf('manifest')]) {
    fixture.restore(intact);
    fixture.damage(number);
    t.is(fixture.countLost(`page ${number}`, { verifies: true, bootId: 'another boot' }), 0);
  }
});

test('scattered losses give a limited number of gaps, which cover all lost keys', (t) => {
  const keys = Array.from({ length: 2000 }, (_, index) => keyOf(`${10_000 + index}`));
  for (const isListed of [true, false]) {
    const builder = new RecordGaps('key', { keysIn: () => [] }, 1024);
    const gaps = keys.flatMap((key) => {
      const [from, to] = [positionOf('key', 7, key), positionOf('key', 7, `${key}z`)];
      return [...builder.add({ from, to, tags: isListed ? [tagAt(from)] : null })];
    });
    const own = [...gaps, ...builder.end()].filter(({ partition }) => partition === 7);
    t.true(own.length < 300, `${own.length} gaps`);
    t.true(keys.every((key) => own.some((gap) => coversKey(gap, key))));
  }
});
