/** The orders of the query benchmark, and the queries and writes that it runs on them. */
import assert from 'node:assert/strict';
import { Prng } from '../../lib/core/base/prng.ts';
import type { OrderRowName } from './catalog.ts';

export interface Order {
  readonly customer: string;
  readonly status: string;
  readonly created: number;
  readonly note: string;
}
export type OrderEntry = readonly [key: string, order: Order];

/** A table of orders with three indexes. Each method may return a promise. */
export interface OrderTable {
  write(entries: readonly OrderEntry[]): unknown;
  delete(keys: readonly string[]): unknown;
  /** Replaces each order with the result of `change`, which must not change an indexed field. */
  updateAll(change: (order: Order) => Order): unknown;
  get(key: string): unknown;
  getMany(keys: readonly string[]): unknown;
  pageFrom(key: string): unknown;
  ofCustomer(customer: string): unknown;
  newestWithStatus(status: string, createdMax: number): unknown;
  newest(createdMax: number): unknown;
  countWithStatus(status: string): unknown;
  count(): unknown;
  /** Reads all orders, and returns the sum of their `created` fields. */
  sumAll(): unknown;
}

export const PAGE_LENGTH = 20;
const BATCH_LENGTH = 1000;
const STATUSES = ['open', 'paid', 'shipped', 'delivered', 'canceled'];

const keyOf = (id: number) => `order-${`${id}`.padStart(8, '0')}`;
const keysOf = (entries: readonly OrderEntry[]) => entries.map(([key]) => key);

/** All sides draw the same random numbers, so sides of the same size must get the same results. */
export class Orders {
  private readonly table: OrderTable;
  private readonly size: number;
  private random = new Prng(1);

  constructor(table: OrderTable, size: number) {
    this.table = table;
    this.size = size;
  }

  async load(): Promise<void> {
    for (const batch of this.batches(1)) await this.table.write(batch);
  }

  /** @throws unless each order was changed once */
  async updateAll(): Promise<void> {
    let count = 0;
    await this.table.updateAll((order) => {
      count++;
      return { ...order, note: order.note.toUpperCase() };
    });
    assert.equal(count, this.size);
  }

  /** Leaves updates and tombstones all over the table without changing the result of any query. */
  async churn(): Promise<void> {
    for (const batch of this.batches(10)) {
      const temporary = batch.map(([key, order]): OrderEntry => [`${key}-temporary`, order]);
      await this.table.write([...batch, ...temporary]);
      await this.table.delete(keysOf(temporary));
    }
  }

  /** Inserts 40 orders, updates 30 and deletes 30, all at random keys. */
  async change(): Promise<void> {
    const draw = (length: number) => [
      ...new Map(Array.from({ length }, () => this.entryOf(this.drawId()))),
    ];
    await this.table.write(draw(40).map(([key, order]) => [`${key}-new`, order]));
    await this.table.write(draw(30));
    await this.table.delete(keysOf(draw(30)));
  }

  /** Restarts the random numbers. The same seed gives the following queries the same arguments. */
  reseed(seed: number): void {
    this.random = new Prng(seed);
  }

  query(row: OrderRowName): unknown {
    const { table } = this;
    const id = this.drawId();
    switch (row) {
      case 'get':
        return table.get(keyOf(id));
      case 'get-20':
        return table.getMany(Array.from({ length: PAGE_LENGTH }, () => keyOf(this.drawId())));
      case 'key-page':
        return table.pageFrom(keyOf(id));
      case 'index-equals':
        return table.ofCustomer(this.customerOf(id));
      case 'index-page':
        return table.newestWithStatus('open', id);
      case 'index-range':
        return table.newest(id);
      case 'index-count':
        return table.countWithStatus(STATUSES[id % STATUSES.length]!);
      case 'full-scan':
        return table.sumAll();
      case 'count':
        return table.count();
    }
  }

  private drawId(): number {
    return Math.floor(this.random.float() * this.size);
  }

  private customerOf(id: number): string {
    return `customer-${id % Math.ceil(this.size / PAGE_LENGTH)}`;
  }

  private entryOf(id: number): OrderEntry {
    const status = STATUSES[id % STATUSES.length]!;
    const note = `Note ${id}`.padEnd(300, '.');
    return [keyOf(id), { customer: this.customerOf(id), status, created: id, note }];
  }

  /** Yields the orders whose IDs are multiples of `step`. */
  private *batches(step: number): Generator<OrderEntry[]> {
    for (let first = 0; first < this.size; first += step * BATCH_LENGTH) {
      const length = Math.min(BATCH_LENGTH, Math.ceil((this.size - first) / step));
      yield Array.from({ length }, (_, index) => this.entryOf(first + step * index));
    }
  }
}
