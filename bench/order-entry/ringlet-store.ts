/** Order entry on a cluster, with a map for each table and callback transactions. */
import type { Cluster, ItemKey, Transaction } from '../../lib/index.ts';
import { importPackage } from '../harness/package.ts';
import type { Checkout } from '../stages/sides.ts';
import {
  afterPayment,
  afterSale,
  type CustomerQuery,
  chooseCustomer,
  LINE_NOTES_LENGTH,
  type OpenStore,
  RECENT_ORDER_COUNT,
  type Store,
  sumAmounts,
  totalOf,
  UnknownItemError,
} from './store.ts';
import {
  districtsOf,
  emptyContents,
  primaryKeys,
  type Rows,
  type Table,
  tables,
  warehouseOf,
} from './tables.ts';

export async function importRingletStore(
  { isBuilt, directory }: Checkout,
  options: object,
): Promise<OpenStore> {
  const ringlet = await importPackage(isBuilt, directory);
  return async (dataDir, onAttempt) =>
    createStore(await ringlet.Cluster.open({ ...options, dataDir }), onAttempt);
}

/** Returns a key that sorts in the order of its IDs. */
function key(...ids: number[]): string {
  return ids.map((id) => String(id).padStart(6, '0')).join('-');
}

/** The rows of a district form a group, so that a range of them lies in one partition. */
function inDistrict(districtId: number, ...ids: number[]): ItemKey {
  return [key(districtId), key(...ids)];
}

function entryOf<Name extends Table>(table: Name, row: Rows[Name]): [ItemKey, Rows[Name]] {
  const columns = primaryKeys[table];
  const ids = columns.map((column) => Number(row[column])) as [number, ...number[]];
  return [columns[0] === 'districtId' && ids.length > 1 ? inDistrict(...ids) : key(...ids), row];
}

function createStore(cluster: Cluster, onAttempt: () => void): Store {
  const open = <Name extends Table>(table: Name) => cluster.map<Rows[Name]>(table);
  const items = open('items');
  const warehouses = open('warehouses');
  const stock = open('stock');
  const districts = open('districts');
  const customers = open('customers').withIndexes({
    byName: ['districtId', 'lastName', 'firstName'],
  });
  const payments = open('payments');
  const orders = open('orders').withIndexes({
    byCustomer: ['districtId', 'customerId', 'orderId'],
  });
  const undelivered = open('undelivered');
  const lines = open('lines');

  function transact<Result>(run: (tx: Transaction) => Promise<Result>): Promise<Result> {
    return cluster.transaction((tx) => {
      onAttempt();
      return run(tx);
    });
  }

  async function findCustomer(
    tx: Transaction,
    districtId: number,
    query: CustomerQuery,
  ): Promise<Rows['customers']> {
    if (typeof query === 'number')
      return (await tx.map(customers).get(inDistrict(districtId, query)))!;
    const matches = tx.map(customers).values({ index: 'byName', equals: [districtId, query] });
    return chooseCustomer(await Array.fromAsync(matches));
  }

  function readLines(
    tx: Transaction,
    { districtId, orderId }: Rows['undelivered'],
  ): Promise<Rows['lines'][]> {
    return Array.fromAsync(tx.map(lines).values({ group: key(districtId), prefix: key(orderId) }));
  }

  return {
    newOrder: ({ districtId, customerId, lines: wanted }) =>
      transact(async (tx) => {
        const warehouse = (await tx.map(warehouses).get(key(warehouseOf(districtId))))!;
        const district = (await tx.map(districts).get(key(districtId)))!;
        const { discount } = await findCustomer(tx, districtId, customerId);
        const orderId = district.nextOrderId;
        const order = {
          districtId,
          orderId,
          customerId,
          carrierId: null,
          lineCount: wanted.length,
        };
        await tx.map(districts).set(key(districtId), { ...district, nextOrderId: orderId + 1 });
        await tx.map(orders).set(...entryOf('orders', order));
        await tx.map(undelivered).set(...entryOf('undelivered', { districtId, orderId }));
        const stockKeys = wanted.map((line) => key(line.warehouseId, line.itemId));
        const itemRows = await tx.map(items).getMany(wanted.map((line) => key(line.itemId)));
        const stockRows = await tx.map(stock).getMany(stockKeys);
        // An order can contain the same item twice.
        const reduced = new Map<string, Rows['stock']>();
        const added = wanted.map((line, lineId) => {
          const item = itemRows[lineId];
          if (item === undefined) throw new UnknownItemError();
          const stockKey = stockKeys[lineId]!;
          const left = afterSale(reduced.get(stockKey) ?? stockRows[lineId]!, line.quantity);
          reduced.set(stockKey, left);
          const amount = line.quantity * item.price;
          const notes = left.notes.slice(0, LINE_NOTES_LENGTH);
          return { districtId, orderId, lineId, ...line, amount, deliveredAt: null, notes };
        });
        await tx.map(stock).setMany([...reduced]);
        await tx.map(lines).setMany(added.map((line) => entryOf('lines', line)));
        return totalOf(sumAmounts(added), discount, warehouse.tax + district.tax);
      }),

    pay: (payment, query) =>
      transact(async (tx) => {
        const { paymentId, districtId, homeDistrictId, amount } = payment;
        const receive = <Row extends { received: number }>(row: Row | undefined): Row => ({
          ...row!,
          received: row!.received + amount,
        });
        await tx.map(warehouses).update(key(warehouseOf(districtId)), receive);
        await tx.map(districts).update(key(districtId), receive);
        const customer = afterPayment(await findCustomer(tx, homeDistrictId, query), payment);
        const { customerId, balance } = customer;
        await tx.map(customers).set(...entryOf('customers', customer));
        await tx
          .map(payments)
          .set(key(paymentId), { paymentId, districtId, homeDistrictId, customerId, amount });
        return balance;
      }),

    orderStatus: (districtId, query) =>
      transact(async (tx) => {
        const { customerId } = await findCustomer(tx, districtId, query);
        const latest = await tx
          .map(orders)
          .first({ index: 'byCustomer', equals: [districtId, customerId], reverse: true });
        return readLines(tx, latest!.value);
      }),

    deliver: (warehouseId, carrierId, deliveredAt) =>
      transact(async (tx) => {
        const orderIds: number[] = [];
        for (const districtId of districtsOf(warehouseId)) {
          const oldest = await tx.map(undelivered).first({ group: key(districtId) });
          if (oldest === undefined) continue;
          await tx.map(undelivered).delete(oldest.key);
          const order = (await tx
            .map(orders)
            .update(oldest.key, (row) => ({ ...row!, carrierId })))!;
          const shipped = await readLines(tx, order);
          await tx
            .map(lines)
            .setMany(shipped.map((line) => entryOf('lines', { ...line, deliveredAt })));
          await tx.map(customers).update(inDistrict(districtId, order.customerId), (row) => ({
            ...row!,
            balance: row!.balance + sumAmounts(shipped),
            deliveries: row!.deliveries + 1,
          }));
          orderIds.push(order.orderId);
        }
        return orderIds;
      }),

    stockLevel: (districtId, threshold) =>
      transact(async (tx) => {
        const { nextOrderId } = (await tx.map(districts).get(key(districtId)))!;
        const gte = key(Math.max(0, nextOrderId - RECENT_ORDER_COUNT));
        const recent = await Array.fromAsync(tx.map(lines).values({ group: key(districtId), gte }));
        const keys = new Set(recent.map(({ itemId }) => key(warehouseOf(districtId), itemId)));
        const rows = await tx.map(stock).getMany([...keys]);
        return rows.filter((row) => row!.quantity < threshold).length;
      }),

    async load(contents) {
      for (const table of tables)
        await open(table).setMany(contents[table].map((row) => entryOf(table, row)));
    },

    async readAll() {
      const contents = emptyContents();
      for (const table of tables)
        Object.assign(contents, { [table]: await Array.fromAsync(open(table).values()) });
      return contents;
    },

    close: () => cluster.close(),
  };
}
