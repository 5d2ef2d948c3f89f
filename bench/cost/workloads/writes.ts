/**
 * The write workloads. Each operation increments one or two counters with a read-modify-write in
 * JavaScript, and is committed separately. The keys are used in rotation, and all counters are
 * verified at the end.
 */
import { type Collection, sqliteCollection } from './collection.ts';
import { type Driver, expectEqual, type Workload } from './workload.ts';

interface Counter {
  readonly count: number;
}

const increment = (counter: Counter | undefined): Counter => ({ count: (counter?.count ?? 0) + 1 });

export const update: Workload = {
  sqlite: (table, { size }) => updateEach(sqliteCollection(table, 'counters'), size),
  ringlet: ({ cluster }, { size }) => updateEach(cluster.map<Counter>('counters'), size),
  floor: (floor, { size }) => updateEach(floor.collection('counters'), size),
};

/** Every update moves the item's index entry. The counters are verified through the index. */
export const indexedUpdate: Workload = {
  sqlite({ db }, { size }) {
    db.exec(`
      CREATE TABLE counters (key TEXT PRIMARY KEY, value TEXT NOT NULL, count INTEGER NOT NULL) WITHOUT ROWID;
      CREATE INDEX counters_by_count ON counters (count)`);
    const select = db.prepare<[string], string>('SELECT value FROM counters WHERE key = ?').pluck();
    const upsert = db.prepare(`
      INSERT INTO counters (key, value, count) VALUES (?, ?, ?)
      ON CONFLICT (key) DO UPDATE SET value = excluded.value, count = excluded.count`);
    const byCount = db.prepare<[], [string, number]>(
      'SELECT key, count FROM counters ORDER BY count',
    );
    const change = db.transaction((key: string) => {
      const text = select.get(key);
      const counter = increment(text === undefined ? undefined : JSON.parse(text));
      upsert.run(key, JSON.stringify(counter), counter.count);
    });
    const tally = new Tally(size);
    return {
      perform: (operation) => change.immediate(tally.nextKey(operation)),
      verify() {
        const counts = new Map(byCount.raw().all());
        return tally.verify((key) => ({ count: counts.get(key) ?? 0 }));
      },
    };
  },
  ringlet({ cluster }, { size }) {
    const map = cluster.map<Counter>('counters', { indexes: { byCount: 'count' } });
    const tally = new Tally(size);
    return {
      perform: (operation) => map.update(tally.nextKey(operation), increment),
      async verify() {
        const counters = new Map<unknown, Counter>();
        for await (const entry of map.entries({ index: 'byCount' })) counters.set(...entry);
        await tally.verify((key) => counters.get(key));
      },
    };
  },
};

export const transaction: Workload = {
  sqlite(table, { size }) {
    const { get, set } = sqliteCollection<Counter>(table, 'counters');
    const change = table.db.transaction((keys: readonly string[]) => {
      for (const key of keys) set(key, increment(get(key)));
    });
    const tally = new Tally(size);
    return {
      perform: (operation) => change.immediate(tally.nextPair(operation)),
      verify: () => tally.verify(get),
    };
  },
  ringlet({ cluster }, { size }) {
    const map = cluster.map<Counter>('counters');
    const tally = new Tally(size);
    return {
      perform(operation) {
        const items = tally.nextPair(operation).map((key) => [map, key] as const);
        return cluster.transaction(items, (counters) => counters.map(increment));
      },
      verify: () => tally.verify((key) => map.get(key)),
    };
  },
};

function updateEach(counters: Collection<Counter>, keyCount: number): Driver {
  const tally = new Tally(keyCount);
  return {
    perform: (operation) => counters.update(tally.nextKey(operation), increment),
    verify: () => tally.verify((key) => counters.get(key)),
  };
}

/** Chooses the keys of each operation, and records the value that each counter must have. */
class Tally {
  private readonly counts: number[];

  constructor(keyCount: number) {
    this.counts = new Array(keyCount).fill(0);
  }

  nextKey(operation: number): string {
    const index = operation % this.counts.length;
    this.counts[index]!++;
    return `key ${index}`;
  }

  nextPair(operation: number): string[] {
    return [this.nextKey(operation), this.nextKey(operation + (this.counts.length >> 1))];
  }

  async verify(get: Collection<Counter>['get']): Promise<void> {
    for (const [index, count] of this.counts.entries()) {
      expectEqual(`Counter ${index}`, (await get(`key ${index}`))?.count ?? 0, count);
    }
  }
}
