/** The order entry benchmark runs on a few rows, and its consistency check detects broken data. */
import test from 'ava';
import { stages } from '../../bench/order-entry/catalog.ts';
import { checkConsistency } from '../../bench/order-entry/consistency.ts';
import { populate } from '../../bench/order-entry/population.ts';
import type { Contents } from '../../bench/order-entry/tables.ts';
import { createCheckout, fail, run } from './scripts.ts';

const size = { warehouses: 2, items: 50, customers: 5 };
const none = { acknowledged: 0, failed: 0 };
const command = [
  ...'order-entry --items 50 --customers 5 --scale 0.1 --trials 1'.split(' '),
  ...['--options', '{"requestTimeoutMs":600000}'],
];

test.serial('order entry stays consistent with 1, 10 and 100 terminals [slow]', async (t) => {
  const result = JSON.parse(await run('run.ts', ...command, '--fsyncs', '--json'));
  t.deepEqual(Object.keys(result.cpuMs), Object.values(stages).flat());
  t.deepEqual(result.failures['warm-100'], { SQLite: [0], Ringlet: [0] });
  t.true(result.attempts['warm-100'].Ringlet[0] >= 1);
  t.true(result.fsyncs['warm-1'].Ringlet[0] >= 1);
});

test.serial('order entry fails if a store loses rows [slow]', async (t) => {
  const checkout = createCheckout(`if (given[0] === 'payments') store.setMany = async () => {}`);
  const { code, stderr } = await fail(
    'run.ts',
    ...command,
    '--only',
    'cold-10',
    '--checkout',
    checkout,
  );
  t.is(code, 1);
  t.regex(stderr, /receipts must equal its payments, but 0 is off by 5000/);
});

test('each consistency condition detects broken data', (t) => {
  const faults: [(contents: Contents) => unknown, RegExp][] = [
    [({ warehouses }) => warehouses[1]!.received++, /its districts, but 1 is off by 1/],
    [({ payments }) => payments[0]!.districtId++, /district's receipts/],
    [({ districts }) => districts[0]!.nextOrderId--, /consecutive/],
    [({ orders }) => Object.assign(orders[0]!, { carrierId: null }), /oldest orders/],
    [({ undelivered }) => undelivered.pop(), /await delivery/],
    [({ lines }) => lines.pop(), /number of lines/],
    [({ lines }) => Object.assign(lines[0]!, { deliveredAt: null }), /with their order/],
    [({ payments }) => payments[0]!.customerId++, /paid total/],
    [({ customers }) => customers[0]!.balance++, /balance/],
    [({ customers }) => customers[0]!.deliveries++, /delivery count/],
    [({ stock }) => stock[0]!.sold++, /units sold/],
    [({ payments }) => payments.push({ ...payments[0]!, amount: 0 }), /1 new payments/],
  ];
  for (const [damage, message] of faults) {
    const contents = populate(size);
    damage(contents);
    t.throws(() => checkConsistency(contents, size, { orders: none, payments: none }), { message });
  }
});

test('a failed order may be missing, but an acknowledged one may not', (t) => {
  const check = (orders: typeof none) =>
    checkConsistency(populate(size), size, { orders, payments: none });
  t.notThrows(() => check({ ...none, failed: 1 }));
  t.throws(() => check({ ...none, acknowledged: 1 }), { message: /has acknowledged 1/ });
});
