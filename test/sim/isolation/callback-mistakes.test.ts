/** Tests the mistakes in a transaction's callback that could commit a wrong result. */
import test from 'ava';
import type { Transaction } from '../../../lib/index.ts';
import { openRows } from '../../helpers/isolation/simulated-rows.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' } as const;

test('a transaction that reads a map without `tx` and writes it is rejected', async (t) => {
  const { cluster, rows, numbers, run } = openRows();
  const reads = [
    () => rows.get('a'),
    () => rows.getMany(['a', 'b']),
    () => rows.count(),
    () => rows.page({ index: 'value' }),
    () => listOf(rows.keys()),
  ];
  const writeAfter = (read: () => Promise<unknown>) =>
    cluster.transaction(async (tx) => {
      await read();
      await tx.map(rows).set('a', { value: 1 });
    });
  await run(async () => {
    for (const read of reads)
      await t.throwsAsync(writeAfter(read), { ...suspicious, message: /read it without `tx`/ });
    t.is(await rows.count(), 0);
    await writeAfter(() => numbers.get('a'));
    t.is(await rows.count(), 1);
  });
});

test('a transaction that returns while a helper is reading is rejected', async (t) => {
  const { cluster, numbers, run } = openRows();
  const debit = async (tx: Transaction) => {
    const balance = (await tx.map(numbers).get('ann')) ?? 0;
    await tx.map(numbers).set('ann', balance - 1);
  };
  const transfer = async (tx: Transaction) => {
    await tx.map(numbers).set('bob', 1);
    debit(tx).catch(() => {});
  };
  await run(async () => {
    await t.throwsAsync(cluster.transaction(transfer), { ...suspicious, message: /in flight/ });
    t.is(await numbers.count(), 0);
  });
});

test('a bulk write that fails midway aborts its transaction even if the error is caught', async (t) => {
  const { cluster, numbers, run } = openRows();
  const invalid = new Set() as unknown as number;
  const writeAll = (...values: number[]) =>
    cluster.transaction(async (tx) => {
      await tx
        .map(numbers)
        .setMany(values.map((value, at) => [String(at), value]))
        .catch(() => {});
      await tx.map(numbers).set('last', 1);
    });
  await run(async () => {
    t.like(await t.throwsAsync(writeAll(1, invalid)), {
      code: 'RINGLET_VALUE_TYPE',
      definite: true,
    });
    t.is(await numbers.count(), 0);
    await writeAll(invalid, 1);
    t.deepEqual(await listOf(numbers.keys()), ['last']);
  });
});

test('closing the cluster rejects a transaction whose callback is running', async (t) => {
  const { cluster, run } = openRows();
  const running = Promise.withResolvers<void>();
  const hang = () => new Promise(() => running.resolve());
  const failed = t.throwsAsync(cluster.transaction(hang), { code: 'RINGLET_CLOSED' });
  await run(() => running.promise);
  await cluster.close();
  t.like(await failed, { definite: true });
});

test('a read of an earlier snapshot is reported only inside the transaction', async (t) => {
  const { cluster, numbers, run } = openRows();
  await run(() =>
    cluster.snapshot(async (view) => {
      const old = view.map(numbers);
      const next = async () => ((await old.get('a')) ?? 0) + 1;
      const value = await next();
      await cluster.transaction((tx) => tx.map(numbers).set('a', value));
      await t.throwsAsync(
        cluster.transaction(async (tx) => tx.map(numbers).set('a', await next())),
        { message: /has read it without `tx`/ },
      );
    }),
  );
});

test('a write without `tx` fails its transaction, even if its error is caught or ignored', async (t) => {
  const { cluster, numbers, run } = openRows();
  const texts = cluster.map('texts');
  const bypasses = [
    () => texts.set('a', 'lost').catch(() => {}),
    () => void texts.set('a', 'lost'),
  ];
  await run(async () => {
    for (const bypass of bypasses) {
      const writing = cluster.transaction(async (tx) => {
        await bypass();
        await tx.map(numbers).set('a', 1);
      });
      const reading = cluster.transaction(async () => bypass());
      for (const outcome of await Promise.allSettled([writing, reading]))
        t.like(outcome, { reason: { code: 'RINGLET_SUSPICIOUS_CALL', definite: true } });
    }
    t.deepEqual(await cluster.maps(), []);
  });
});
