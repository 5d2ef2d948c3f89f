/** Order entry on plain SQLite, with prepared statements and an fsync for each commit. */
import fs from 'node:fs';
import path from 'node:path';
import type Sqlite from 'better-sqlite3';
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
  type Contents,
  districtsOf,
  primaryKeys,
  type Rows,
  type Table,
  tables,
  warehouseOf,
} from './tables.ts';

const ORDER = 'districtId = ? AND orderId = ?';
const CUSTOMER = 'districtId = ? AND customerId = ?';
const STOCK = 'warehouseId = ? AND itemId = ?';

export async function importSqliteStore(url: string): Promise<OpenStore> {
  const { default: Database } = (await import(url)) as { default: typeof Sqlite };
  return async (directory, onAttempt) => {
    fs.mkdirSync(directory, { recursive: true });
    const database = new Database(path.join(directory, 'orders.db'));
    // On macOS, Ringlet syncs with F_FULLFSYNC, which SQLite omits by default.
    database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON');
    return createStore(database, onAttempt);
  };
}

/** Creates the tables with the columns of their first rows, in the same order. */
function load(database: Sqlite.Database, contents: Contents): void {
  for (const table of tables) {
    const columns = Object.entries(contents[table][0]!).map(
      ([name, value]) => `${name} ${typeof value === 'string' ? 'TEXT' : 'INT'}`,
    );
    database.exec(
      `CREATE TABLE ${table} (${columns}, PRIMARY KEY (${primaryKeys[table]})) WITHOUT ROWID`,
    );
    const insert = database.prepare(`INSERT INTO ${table} VALUES (${columns.map(() => '?')})`);
    for (const row of contents[table]) insert.run(Object.values(row));
  }
  database.exec(`
    CREATE INDEX byName ON customers (districtId, lastName, firstName);
    CREATE INDEX byCustomer ON orders (districtId, customerId, orderId)`);
}

function createStore(database: Sqlite.Database, onAttempt: () => void): Store {
  const statements = new Map<string, Sqlite.Statement>();
  const atomically = database.transaction((run: () => unknown) => run());

  function sql<Name extends Table>(text: string): Sqlite.Statement<unknown[], Rows[Name]> {
    if (!statements.has(text)) statements.set(text, database.prepare(text));
    return statements.get(text) as Sqlite.Statement<unknown[], Rows[Name]>;
  }

  function selectNumber(text: string, ...values: number[]): number | undefined {
    return sql(text).pluck().get(values) as number | undefined;
  }

  async function transact<Result>(run: () => Result): Promise<Result> {
    onAttempt();
    return atomically(run) as Result;
  }

  function findCustomer(districtId: number, query: CustomerQuery): Rows['customers'] {
    const text =
      typeof query === 'number'
        ? `SELECT * FROM customers WHERE ${CUSTOMER}`
        : 'SELECT * FROM customers INDEXED BY byName WHERE districtId = ? AND lastName = ? ORDER BY firstName';
    return chooseCustomer(sql<'customers'>(text).all(districtId, query));
  }

  return {
    newOrder: ({ districtId, customerId, lines }) =>
      transact(() => {
        const tax = selectNumber(
          'SELECT tax FROM warehouses WHERE warehouseId = ?',
          warehouseOf(districtId),
        )!;
        const district = sql<'districts'>(
          'UPDATE districts SET nextOrderId = nextOrderId + 1 WHERE districtId = ? RETURNING *',
        ).get(districtId)!;
        const { discount } = findCustomer(districtId, customerId);
        const orderId = district.nextOrderId - 1;
        sql('INSERT INTO orders VALUES (?, ?, ?, NULL, ?)').run(
          districtId,
          orderId,
          customerId,
          lines.length,
        );
        sql('INSERT INTO undelivered VALUES (?, ?)').run(districtId, orderId);
        let subtotal = 0;
        for (const [lineId, { warehouseId, itemId, quantity }] of lines.entries()) {
          const price = selectNumber('SELECT price FROM items WHERE itemId = ?', itemId);
          if (price === undefined) throw new UnknownItemError();
          const stock = sql<'stock'>(`SELECT * FROM stock WHERE ${STOCK}`).get(
            warehouseId,
            itemId,
          )!;
          const left = afterSale(stock, quantity);
          sql(`UPDATE stock SET quantity = ?, sold = ? WHERE ${STOCK}`).run(
            left.quantity,
            left.sold,
            warehouseId,
            itemId,
          );
          sql('INSERT INTO lines VALUES (?, ?, ?, ?, ?, ?, ?, NULL, ?)').run(
            districtId,
            orderId,
            lineId,
            warehouseId,
            itemId,
            quantity,
            quantity * price,
            stock.notes.slice(0, LINE_NOTES_LENGTH),
          );
          subtotal += quantity * price;
        }
        return totalOf(subtotal, discount, tax + district.tax);
      }),

    pay: (payment, query) =>
      transact(() => {
        const { paymentId, districtId, homeDistrictId, amount } = payment;
        sql('UPDATE warehouses SET received = received + ? WHERE warehouseId = ?').run(
          amount,
          warehouseOf(districtId),
        );
        sql('UPDATE districts SET received = received + ? WHERE districtId = ?').run(
          amount,
          districtId,
        );
        const { customerId, balance, paid, notes } = afterPayment(
          findCustomer(homeDistrictId, query),
          payment,
        );
        sql(`UPDATE customers SET balance = ?, paid = ?, notes = ? WHERE ${CUSTOMER}`).run(
          balance,
          paid,
          notes,
          homeDistrictId,
          customerId,
        );
        sql('INSERT INTO payments VALUES (?, ?, ?, ?, ?)').run(
          paymentId,
          districtId,
          homeDistrictId,
          customerId,
          amount,
        );
        return balance;
      }),

    orderStatus: (districtId, query) =>
      transact(() => {
        const { customerId } = findCustomer(districtId, query);
        const orderId = selectNumber(
          `SELECT max(orderId) FROM orders INDEXED BY byCustomer WHERE ${CUSTOMER}`,
          districtId,
          customerId,
        );
        return sql<'lines'>(`SELECT * FROM lines WHERE ${ORDER} ORDER BY lineId`).all(
          districtId,
          orderId,
        );
      }),

    deliver: (warehouseId, carrierId, deliveredAt) =>
      transact(() => {
        const orderIds: number[] = [];
        for (const districtId of districtsOf(warehouseId)) {
          const orderId = selectNumber(
            'SELECT orderId FROM undelivered WHERE districtId = ? ORDER BY orderId LIMIT 1',
            districtId,
          );
          if (orderId === undefined) continue;
          sql(`DELETE FROM undelivered WHERE ${ORDER}`).run(districtId, orderId);
          const customerId = selectNumber(
            `UPDATE orders SET carrierId = ? WHERE ${ORDER} RETURNING customerId`,
            carrierId,
            districtId,
            orderId,
          );
          const shipped = sql<'lines'>(
            `UPDATE lines SET deliveredAt = ? WHERE ${ORDER} RETURNING amount`,
          ).all(deliveredAt, districtId, orderId);
          sql(
            `UPDATE customers SET balance = balance + ?, deliveries = deliveries + 1 WHERE ${CUSTOMER}`,
          ).run(sumAmounts(shipped), districtId, customerId);
          orderIds.push(orderId);
        }
        return orderIds;
      }),

    stockLevel: (districtId, threshold) =>
      transact(() => {
        const nextOrderId = selectNumber(
          'SELECT nextOrderId FROM districts WHERE districtId = ?',
          districtId,
        )!;
        return selectNumber(
          `SELECT count(*) FROM stock WHERE warehouseId = ? AND quantity < ?
            AND itemId IN (SELECT itemId FROM lines WHERE districtId = ? AND orderId >= ?)`,
          warehouseOf(districtId),
          threshold,
          districtId,
          nextOrderId - RECENT_ORDER_COUNT,
        )!;
      }),

    load: (contents) => transact(() => load(database, contents)),
    readAll: async () =>
      Object.fromEntries(
        tables.map((table) => [table, sql(`SELECT * FROM ${table}`).all()]),
      ) as Contents,
    close: async () => database.close(),
  };
}
