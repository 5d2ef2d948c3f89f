/**
 * Passes the orders and the arguments of the queries to the stages through files. A stage streams the
 * orders, so that they do not add to its peak memory.
 */
import fs from 'node:fs';
import path from 'node:path';
import readline from 'node:readline';
import v8 from 'node:v8';
import { Prng } from '../../lib/core/base/prng.ts';
import { monthOf, type Order, parseOrder } from './shop.ts';

export interface Workload {
  readonly orderCount: number;
  readonly skus: readonly string[];
  /** The orders that queries refer to, in random order. */
  readonly targets: readonly Pick<Order, 'id' | 'at'>[];
  /** Distinct customers in random order, in which frequent buyers tend to come first. */
  readonly customers: readonly string[];
  readonly carts: readonly Order[];
  /** The country with the most orders. */
  readonly country: string;
  /** The months as YYYY-MM, starting with the one that has the most orders. */
  readonly months: readonly string[];
}

const ORDERS_FILE = 'orders.jsonl';
const WORKLOAD_FILE = 'workload.bin';
const TARGET_COUNT = 8000;
const CART_COUNT = 1000;

/** Carts of this size fit in a transaction of release 0.6.0, so all sides get the same ones. */
const CART_LINES_MAX = 250;

/** Returns at most `count` evenly spaced orders, which include the one with the most lines. */
export function sampleOrders(orders: readonly Order[], count: number): readonly Order[] {
  if (count >= orders.length) return orders;
  const step = orders.length / count;
  const sample = Array.from({ length: count }, (_, index) => orders[Math.floor(index * step)]!);
  const largest = orders.reduce((a, b) => (b.lines.length > a.lines.length ? b : a));
  if (!sample.includes(largest)) sample[Math.floor(orders.indexOf(largest) / step)] = largest;
  return sample;
}

export function writeWorkload(directory: string, orders: readonly Order[]): void {
  const shuffled = new Prng(1).shuffle(orders);
  const workload: Workload = {
    orderCount: orders.length,
    skus: [...new Set(orders.flatMap(({ lines }) => lines.map(({ sku }) => sku)))],
    targets: shuffled.slice(0, TARGET_COUNT).map(({ id, at }) => ({ id, at })),
    customers: [...new Set(shuffled.flatMap(({ customer }) => customer ?? []))].slice(
      0,
      TARGET_COUNT,
    ),
    carts: shuffled.filter(({ lines }) => lines.length <= CART_LINES_MAX).slice(0, CART_COUNT),
    country: byFrequency(orders.map(({ country }) => country))[0]!,
    months: byFrequency(orders.map(monthOf)),
  };
  if (workload.customers.length === 0 || workload.carts.length === 0) {
    throw new Error(
      `The shop needs an order with a customer, and one with at most ${CART_LINES_MAX} lines. Use more orders.`,
    );
  }
  fs.writeFileSync(path.join(directory, WORKLOAD_FILE), v8.serialize(workload));
  const file = fs.openSync(path.join(directory, ORDERS_FILE), 'w');
  for (const order of orders) fs.appendFileSync(file, `${JSON.stringify(order)}\n`);
  fs.closeSync(file);
}

export function readWorkload(directory: string): Workload {
  return v8.deserialize(fs.readFileSync(path.join(directory, WORKLOAD_FILE)));
}

export async function* streamOrders(directory: string): AsyncGenerator<Order, void> {
  const input = fs.createReadStream(path.join(directory, ORDERS_FILE));
  for await (const line of readline.createInterface({ input })) yield parseOrder(line);
}

/** Returns the distinct values, starting with the most frequent one. */
function byFrequency(values: readonly string[]): string[] {
  const groups = [...Map.groupBy(values, (value) => value)];
  return groups.sort(([, a], [, b]) => b.length - a.length).map(([value]) => value);
}
