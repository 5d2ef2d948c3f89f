/**
 * The consistency conditions, which are derived from those of TPC-C. They hold after any serial order of
 * transactions, so a violation reveals a lost update or a partial commit.
 */
import {
  type Contents,
  DISTRICTS_PER_WAREHOUSE,
  type Rows,
  type Size,
  warehouseOf,
} from './tables.ts';

/** A failed transaction may or may not have committed. */
export type Outcomes = Record<'acknowledged' | 'failed', number>;

type Term = readonly [key: string | number, amount: number];
/** For each key, the terms on both sides must have the same sum. */
type Equation = readonly [actual: readonly Term[], expected: readonly Term[]];

const orderKey = (row: Rows['undelivered']): string => `${row.districtId}/${row.orderId}`;
const customerKey = (row: Rows['customers' | 'orders']): string =>
  `${row.districtId}/${row.customerId}`;
const stockKey = (row: Rows['stock' | 'lines']): string => `${row.warehouseId}/${row.itemId}`;

/** @throws {Error} with the first violation of each condition that does not hold */
export function checkConsistency(
  contents: Contents,
  size: Size,
  outcomes: Record<'orders' | 'payments', Outcomes>,
): void {
  const violations: string[] = [];
  for (const [condition, [actual, expected]] of Object.entries(equationsOf(contents))) {
    const differences = new Map<Term[0], number>();
    for (const [key, amount] of actual) differences.set(key, (differences.get(key) ?? 0) + amount);
    for (const [key, amount] of expected)
      differences.set(key, (differences.get(key) ?? 0) - amount);
    const first = [...differences].find(([, difference]) => difference !== 0);
    if (first !== undefined)
      violations.push(`${condition}, but ${first[0]} is off by ${first[1]}.`);
  }
  for (const table of ['orders', 'payments'] as const) {
    const { acknowledged, failed } = outcomes[table];
    const added =
      contents[table].length - size.warehouses * DISTRICTS_PER_WAREHOUSE * size.customers;
    if (added < acknowledged || added > acknowledged + failed) {
      violations.push(`The store has ${added} new ${table}, but has acknowledged ${acknowledged}.`);
    }
  }
  if (violations.length > 0)
    throw new Error(['The data is inconsistent.', ...violations].join('\n'));
}

function equationsOf(contents: Contents): Record<string, Equation> {
  const { warehouses, stock, districts, customers, payments, orders, undelivered, lines } =
    contents;
  const deliveredOrders = orders.filter((row) => row.carrierId !== null);
  const deliveredLines = lines.filter((row) => row.deliveredAt !== null);
  const buyers = new Map(orders.map((row) => [orderKey(row), customerKey(row)]));
  const countOrders = (rows: readonly Rows['undelivered'][]): Term[] =>
    rows.map((row) => [orderKey(row), 1]);
  const firstOrders = (districtId: number, length: number): Term[] =>
    countOrders(Array.from({ length }, (_, orderId) => ({ districtId, orderId })));
  return {
    "A warehouse's receipts must equal those of its districts": [
      warehouses.map((row) => [row.warehouseId, row.received]),
      districts.map((row) => [warehouseOf(row.districtId), row.received]),
    ],
    "A district's receipts must equal its payments": [
      districts.map((row) => [row.districtId, row.received]),
      payments.map((row) => [row.districtId, row.amount]),
    ],
    "Order IDs must be consecutive up to the district's counter": [
      countOrders(orders),
      districts.flatMap((row) => firstOrders(row.districtId, row.nextOrderId)),
    ],
    'The oldest orders must be delivered first': [
      countOrders(deliveredOrders),
      districts.flatMap(({ districtId }) =>
        firstOrders(
          districtId,
          deliveredOrders.filter((row) => row.districtId === districtId).length,
        ),
      ),
    ],
    'Exactly the orders without a carrier must await delivery': [
      countOrders(undelivered),
      countOrders(orders.filter((row) => row.carrierId === null)),
    ],
    'An order must have its stated number of lines': [
      countOrders(lines),
      orders.map((row) => [orderKey(row), row.lineCount]),
    ],
    'Lines must be delivered with their order': [
      countOrders(deliveredLines),
      deliveredOrders.map((row) => [orderKey(row), row.lineCount]),
    ],
    "A customer's paid total must equal their payments": [
      customers.map((row) => [customerKey(row), row.paid]),
      payments.map((row) => [`${row.homeDistrictId}/${row.customerId}`, row.amount]),
    ],
    "A customer's balance must equal their delivered lines minus their payments": [
      customers.map((row) => [customerKey(row), row.balance + row.paid]),
      deliveredLines.map((row) => [buyers.get(orderKey(row)) ?? 'an unknown customer', row.amount]),
    ],
    "A customer's delivery count must match their orders": [
      customers.map((row) => [customerKey(row), row.deliveries]),
      deliveredOrders.map((row) => [customerKey(row), 1]),
    ],
    'The units sold must equal the units ordered': [
      stock.map((row) => [stockKey(row), row.sold]),
      lines.map((row) => [stockKey(row), row.quantity]),
    ],
  };
}
