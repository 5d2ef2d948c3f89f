/** Deletes and the Zipfian constant of YCSB workloads, and the checks of stale reads and lost writes with deletes. */
import test from 'ava';
import { resolveWorkload } from '../../../lib/benchmarking/plan/ycsb/settings.ts';
import {
  type StoredRecord,
  WriteTracker,
} from '../../../lib/benchmarking/workloads/consistency/write-tracker.ts';
import { CoreWorkload } from '../../../lib/benchmarking/workloads/ycsb/core-workload.ts';

const LATER = Number.MAX_SAFE_INTEGER;

async function historyOf(...steps: ('set' | 'delete' | 'failed delete')[]) {
  const tracker = new WriteTracker();
  let value: Uint8Array = new Uint8Array();
  for (const step of steps) {
    if (step === 'set') value = await tracker.write('k', value, async (stamped) => stamped);
    else
      await tracker
        .delete('k', () =>
          step === 'delete' ? Promise.resolve() : Promise.reject(new Error('down')),
        )
        .catch(() => {});
  }
  const isWrong = async (values: Uint8Array[], keepsSiblings = false) => {
    async function* records(): AsyncGenerator<StoredRecord> {
      yield ['k', values];
    }
    const { lostWrites } = await tracker.check(records(), keepsSiblings);
    return { stale: tracker.stalenessOf('k', values, LATER) !== undefined, lost: lostWrites > 0 };
  };
  return {
    ifAbsent: await isWrong([]),
    ifPresent: await isWrong([value]),
    ifSibling: await isWrong([value], true),
  };
}

const [RIGHT, WRONG] = [
  { stale: false, lost: false },
  { stale: true, lost: true },
];

test('a record may be absent only while a delete may be its latest write', async (t) => {
  t.like(await historyOf('set', 'delete'), {
    ifAbsent: RIGHT,
    ifPresent: WRONG,
    ifSibling: { lost: false },
  });
  t.like(await historyOf('delete', 'set'), { ifAbsent: WRONG, ifPresent: RIGHT });
  t.like(await historyOf('set', 'delete', 'set', 'delete'), { ifAbsent: RIGHT });
  t.like(await historyOf('failed delete', 'set'), { ifAbsent: RIGHT, ifPresent: RIGHT });
});

function drawn(properties: Record<string, string>) {
  const workload = new CoreWorkload(resolveWorkload(new Map(Object.entries(properties))), 1);
  return Array.from({ length: 20_000 }, () => workload.drawOperation());
}

test('deleteproportion adds deletes', (t) => {
  const operations = drawn({
    readproportion: '0.6',
    updateproportion: '0.3',
    deleteproportion: '0.1',
  });
  t.true(Math.abs(operations.filter(({ kind }) => kind === 'DELETE').length - 2000) < 150);
});

test('zipfianconstant sets the share of the most popular record', (t) => {
  // Among 10^10 items, that share is the inverse of the sum of all 1 / i^theta.
  const cases = [
    ['0.9', 1 / 90.57],
    ['0.99', 1 / 26.47],
    ['1', 1 / 23.6],
    ['1.5', 1 / 2.612],
  ] as const;
  for (const [zipfianconstant, share] of cases) {
    const operations = drawn({
      recordcount: '100000',
      requestdistribution: 'zipfian',
      zipfianconstant,
    });
    const counts = [...Map.groupBy(operations, ({ key }) => key).values()].map(
      ({ length }) => length,
    );
    t.true(Math.abs(Math.max(...counts) / operations.length / share - 1) < 0.15, zipfianconstant);
  }
});
